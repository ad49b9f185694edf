# shellcheck shell=bash disable=SC2154 # scripts/bench.sh sets the options.
# Sourced by scripts/bench.sh: runs `quorate bench`, reads its report and formats figures.

report="" build=""

# A fixed number of calls, because CPU time and bytes per call depend on how many each user has made.
gateway_calls=200000
[[ -z $quick ]] || gateway_calls=10000
# shellcheck disable=SC2034 # rows.sh and against.sh use it.
gateway_batches=(gateway --size 500 --count "$gateway_calls" --duration 1h --timeout 2m)

# Fails unless every selected row is known; selects all of them when none is.
select_rows() { # KNOWN…
    local name
    ((${#selected[@]} > 0)) || selected=("$@")
    for name in "${selected[@]}"; do
        [[ $name != *" "* && " $* " == *" $name "* ]] || usage_error "there is no row '$name' here"
    done
}

# Sets $program, building it unless one was chosen, and describes it in $build.
find_program() {
    if [[ -z $program && $QUORATE_BIN == "$CARGO_TARGET_DIR/debug/quorate" ]]; then
        echo "cargo build --release" >&2
        (cd "$QUORATE_ROOT" && build_release --quiet) >&2 || die "the program could not be built"
        program=$CARGO_TARGET_DIR/release/quorate
        build="\`cargo build --release\`"
    else
        build="a program chosen with \`--program\` or \`QUORATE_BIN\`"
    fi
    program=${program:-$QUORATE_BIN}
    [[ $program == /* ]] || program=$PWD/$program
    [[ -f $program && -x $program ]] || die "there is no program $program"
}

# Runs a benchmark on three new nodes and keeps its JSON in $report.
run_bench() { # WORDS…
    echo "quorate bench $*" >&2
    report=$("$program" bench "$@" --spawn 3 ${data_dir:+--data-dir "$data_dir"} --output json) ||
        die "this failed: quorate bench $*"
}

number() { # NAME
    grep -o "\"$1\":-\{0,1\}[0-9][0-9.]*" <<<"$report" | sed -n '1s/.*://p' || die "the report has no $1"
}

latency_ms() { # p50|p99|max
    sed -n "s/.*\"latency_ms\":{[^}]*\"$1\":\([0-9.]*\).*/\1/p" <<<"$report"
}

calculate() { LC_ALL=C awk "BEGIN { printf \"%.12g\", ($1) }"; }
holds() { LC_ALL=C awk "BEGIN { exit !($1) }"; }

# For display only: verdicts take the unrounded value.
rounded() { LC_ALL=C awk "BEGIN { printf \"%.3f\", ($1) }"; }

whole() {
    LC_ALL=C awk -v number="$1" 'BEGIN {
        text = sprintf("%.0f", number)
        while (match(text, /[0-9][0-9][0-9][0-9]($|,)/)) text = substr(text, 1, RSTART) "," substr(text, RSTART + 1)
        print text
    }'
}

median() { # NUMBER…
    printf '%s\n' "$@" | LC_ALL=C sort -g |
        LC_ALL=C awk '{ at[NR] = $1 } END { printf "%.12g", (at[int((NR + 1) / 2)] + at[int(NR / 2) + 1]) / 2 }'
}

spread() { # NUMBER…
    printf '%s\n' "$@" | LC_ALL=C sort -g |
        LC_ALL=C awk 'NR == 1 { least = $1 } { most = $1 } END { printf "%.2f× to %.2f×", least, most }'
}

verdict() { # CONDITION
    if holds "$1"; then echo met; else echo "**missed**"; fi
}

# The command, date, hardware and build of a table.
caption() {
    local cpu memory
    cpu=$(sed -n '/^model name/{s/^[^:]*: //p;q;}' /proc/cpuinfo 2>/dev/null || true)
    memory=$(awk '/^MemTotal/ { printf "%.0f GiB", $2 / 1048576 }' /proc/meminfo 2>/dev/null || true)
    echo "\`${invocation[*]}\`, $(date -u +%Y-%m-%d). Build: $build."
    echo "Hardware, shared by all processes: $(nproc) cores (${cpu:-unknown}), ${memory:-unknown} of memory," \
        "$(uname -s) $(uname -r | cut -d- -f1)."
}
