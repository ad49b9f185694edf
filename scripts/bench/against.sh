# shellcheck shell=bash disable=SC2154 # scripts/bench.sh sets the options.
# Sourced by scripts/bench.sh: the regression check of --against. This checkout's program generates the load for
# both builds, so only the nodes differ.

baseline="" baseline_name="" lines=() missed=""

old_reports=() new_reports=() compared=""

report_of() { # NODE_PROGRAM WORDS…
    local duration=(--duration "${seconds}s")
    [[ $* != *" --duration "* ]] || duration=()
    run_bench "${@:2}" "${duration[@]}" --node-program "$1"
    echo "$report"
}

compare() { compare_figure throughput_per_second /s ">= 0.95" "$@"; }

compare_figure() { # FIELD UNIT BOUND WORDS…
    local pair
    compared=${*:4}
    for ((pair = 1; pair <= pairs; pair++)); do
        # The order alternates, so that a drift in the machine's speed favours neither build.
        if ((pair % 2 == 1)); then
            old_reports[pair]=$(report_of "$baseline" "${@:4}")
            new_reports[pair]=$(report_of "$program" "${@:4}")
        else
            new_reports[pair]=$(report_of "$program" "${@:4}")
            old_reports[pair]=$(report_of "$baseline" "${@:4}")
        fi
    done
    judge "${@:1:3}"
}

# Adds a line for one figure of the last pairs of runs.
judge() { # FIELD UNIT BOUND
    local field=$1 unit=$2 bound=$3 pair old new olds=() news=() ratios=() ratio
    for ((pair = 1; pair <= pairs; pair++)); do
        old=$(report=${old_reports[pair]} number "$field")
        new=$(report=${new_reports[pair]} number "$field")
        olds+=("$old") news+=("$new") ratios+=("$(calculate "$new / $old")")
        echo "    pair $pair of $pairs: $(whole "$new")$unit against $(whole "$old")$unit" >&2
    done
    old=$(whole "$(median "${olds[@]}")") new=$(whole "$(median "${news[@]}")") ratio=$(median "${ratios[@]}")
    holds "$ratio $bound" || missed=yes
    lines+=("| \`$compared\` | $old$unit | $new$unit | $(rounded "$ratio")× | $(spread "${ratios[@]}") | $(verdict "$ratio $bound") |")
}

compare_builds() {
    local name
    [[ -z $quick ]] || : "${pairs:=2}" "${seconds:=1}"
    : "${pairs:=6}" "${seconds:=4}"
    ((${#selected[@]} > 0)) || selected=(batch stream unary read)
    select_rows batch stream unary read labels lifecycle keys read-under-load hold-memory \
        gateway gateway-single user-memory pool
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
        keys) compare lifecycle --clients 4 --holds 100000 --reads 0 --idempotency-keys ;;
        read-under-load) compare_figure read_p99_under_load_ms " ms" "<= 1.05" lifecycle --clients 4 --holds 100000 ;;
        gateway)
            compare_figure node_cpu_per_operation_us " µs" "<= 1.05" "${gateway_batches[@]}"
            judge stored_per_operation_b " B" "<= 1.05"
            judge throughput_per_second /s ">= 0.95"
            ;;
        gateway-single) compare gateway --clients 64 ;;
        user-memory) compare_figure memory_per_active_user_b " B" "<= 1.05" gateway --count 1 --memory ;;
        pool)
            compare pool --clients 64
            compare pool --size 500
            ;;
        hold-memory)
            compare_figure memory_per_live_hold_b " B" "<= 1.05" \
                lifecycle --clients 4 --holds 1000000 --reads 0 --memory --timeout 2m
            ;;
        esac
    done
    caption
    echo "Medians of $pairs pairs of runs, each with \`--spawn 3 --duration ${seconds}s\` unless it names a duration."
    echo
    echo "| \`quorate bench\` | $baseline_name | this build | ratio | spread of pairs | at most 5 % worse |"
    echo "|---|---|---|---|---|---|"
    printf '%s\n' "${lines[@]}"
    [[ -z $missed ]] || exit 3
}
