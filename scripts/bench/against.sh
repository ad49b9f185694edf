# shellcheck shell=bash disable=SC2154 # scripts/bench.sh sets the options.
# Sourced by scripts/bench.sh: the regression check of --against. This checkout's program generates the load for
# both builds, so only the nodes differ.

readonly LEAST_RATIO=0.95

baseline="" baseline_name="" lines=() missed=""

throughput_of() { # NODE_PROGRAM WORDS…
    run_bench "${@:2}" --duration "${seconds}s" --node-program "$1"
    number throughput_per_second
}

compare() { # WORDS…
    local pair old new olds=() news=() ratios=() ratio
    for ((pair = 1; pair <= pairs; pair++)); do
        # The order alternates, so that a drift in the machine's speed favours neither build.
        if ((pair % 2 == 1)); then
            old=$(throughput_of "$baseline" "$@")
            new=$(throughput_of "$program" "$@")
        else
            new=$(throughput_of "$program" "$@")
            old=$(throughput_of "$baseline" "$@")
        fi
        olds+=("$old") news+=("$new") ratios+=("$(calculate "$new / $old")")
        echo "    pair $pair of $pairs: $(whole "$new")/s against $(whole "$old")/s" >&2
    done
    old=$(whole "$(median "${olds[@]}")") new=$(whole "$(median "${news[@]}")") ratio=$(median "${ratios[@]}")
    holds "$ratio >= $LEAST_RATIO" || missed=yes
    lines+=("| \`$*\` | $old/s | $new/s | $(rounded "$ratio")× | $(spread "${ratios[@]}") | $(verdict "$ratio >= $LEAST_RATIO") |")
}

compare_builds() {
    local name
    [[ -z $quick ]] || : "${pairs:=2}" "${seconds:=1}"
    : "${pairs:=6}" "${seconds:=4}"
    ((${#selected[@]} > 0)) || selected=(batch stream unary read)
    select_rows batch stream unary read labels lifecycle
    if [[ -f $against ]]; then
        [[ -x $against ]] || die "$against is not executable"
        baseline=$against baseline_name=baseline
    else
        baseline=$("$QUORATE_ROOT/scripts/build-commit.sh" "$against") || die "$against could not be built"
        baseline_name=$(git -C "$QUORATE_ROOT" rev-parse --short "$against^{commit}")
    fi
    find_program
    for name in "${selected[@]}"; do
        case $name in
        # A short run completes too few batches of 8,192 to resolve 5 %.
        batch) compare batch --size 1000 --clients 4 "${workload[@]}" ;;
        stream) compare stream --window 16 --clients 64 "${workload[@]}" ;;
        unary) compare unary --clients 64 "${workload[@]}" ;;
        read) compare read --clients 64 ;;
        labels) compare batch --size 1000 --clients 4 --payload 32 "${workload[@]}" ;;
        lifecycle) compare lifecycle --clients 4 --holds 100000 --reads 0 ;;
        esac
    done
    caption
    echo "Medians of $pairs pairs of runs, each with \`--spawn 3 --duration ${seconds}s\`."
    echo
    echo "| \`quorate bench\` | $baseline_name | this build | ratio | spread of pairs | at least $LEAST_RATIO× |"
    echo "|---|---|---|---|---|---|"
    printf '%s\n' "${lines[@]}"
    [[ -z $missed ]] || exit 3
}
