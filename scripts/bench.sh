#!/usr/bin/env bash
# Measures what Quorate promises, beside its peers, on this machine, and prints it as Markdown: three
# nodes and whoever asks them share it. About 40 minutes; nothing else should run meanwhile. The program is
# that of scripts/dist.sh, which is built before (half an hour, if it has changed), or another one that
# QUORATE_BIN names.
#
#   scripts/bench.sh               everything
#   scripts/bench.sh --quick       short runs, to see that it works; figures that say little
#   scripts/bench.sh --no-peers    Quorate alone
#   scripts/bench.sh --data-dir D  nodes keep their data below D, to measure its disk
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}"; }

quick="" with_peers=yes place=()
while (($# > 0)); do
    case $1 in
    --quick) quick=yes ;;
    --no-peers) with_peers="" ;;
    --data-dir)
        (($# > 1)) || die "--data-dir needs a directory"
        place=(--data-dir "$2")
        shift
        ;;
    -h | --help)
        usage
        exit
        ;;
    *)
        usage >&2
        exit 2
        ;;
    esac
    shift
done

if [[ -n $quick ]]; then
    duration=3s kills=3 events=20000 holds=2000 many=20000 peer_seconds=2
else
    duration=20s kills=50 events=1000000 holds=100000 many=1000000 peer_seconds=8
fi

scripts=$QUORATE_ROOT/scripts
if [[ $QUORATE_BIN == "$CARGO_TARGET_DIR/release/quorate" ]]; then
    QUORATE_BIN=$("$scripts/dist.sh") || die "the program could not be built; scripts/dist.sh says why"
fi
[[ -x $QUORATE_BIN ]] || die "there is no $QUORATE_BIN; unset QUORATE_BIN to have it built by scripts/dist.sh"

commands=() last=""
# Measures, and keeps the JSON in $last.
measure() { # WORDS…
    [[ " ${commands[*]:-} quorate" == *" quorate bench $* quorate"* ]] || commands+=("quorate bench $*")
    echo "quorate bench $*" >&2
    last=$("$QUORATE_BIN" bench "$@" ${place[@]+"${place[@]}"} --output json) ||
        die "this failed: quorate bench $*"
}

# The number behind a name in $last; 0 when there is none.
number() { # NAME
    local found
    found=$(grep -o "\"$1\":-\{0,1\}[0-9.]*" <<<"$last" | head -n 1)
    echo "${found##*:}"
}

# That of a quantile: the intervals have names of their own.
quantile() { # p50|p99|max
    sed -n "s/.*\"latency_ms\":{[^}]*\"$1\":\([0-9.]*\).*/\1/p" <<<"$last"
}

# The most that a node had, in bytes; 0 when that is not known.
peak_memory() {
    { grep -o '"peak_memory_bytes":[0-9][0-9]*' <<<"${last%%\"generator\"*}" || echo :0; } | cut -d: -f2 | sort -n | tail -n 1
}

calculate() { LC_ALL=C awk "BEGIN { $1 }"; }
whole() { LC_ALL=C awk -v number="$1" 'BEGIN {
    text = sprintf("%.0f", number)
    while (match(text, /[0-9][0-9][0-9][0-9]($|,)/)) text = substr(text, 1, RSTART) "," substr(text, RSTART + 1)
    print text
}'; }

# For display only: verdicts take the value as it was measured.
rounded() { calculate "printf \"%.3f\", $1"; }

# "goal", "floor" or "below": more is better, or less.
verdict() { # more|less VALUE FLOOR GOAL
    local sign=">="
    [[ $1 == more ]] || sign="<="
    # In parentheses: print would write into a file behind a bare ">".
    calculate "print ($2 $sign $4 ? \"goal\" : ($2 $sign $3 ? \"floor\" : \"**below**\"))"
}

declare -A peer=()
rows=()
row() { # WORK PEERS HERE AGAINST FLOOR GOAL VERDICT
    rows+=("| $1 | $2 | $3 | $4 | $5 | $6 | $7 |")
    echo "    $3 ($7; against the peer: $4)" >&2
}

# Measures peers, each shortly before what it is compared with: machines are not as fast in one minute as in the next.
measure_peers() { # PEER…
    local key figure
    [[ -n $with_peers ]] || return 0
    echo "scripts/peers.sh $*" >&2
    while IFS=$'\t' read -r key figure; do
        peer[$key]=$figure
        echo "    $key: $figure" >&2
    done < <(PEERS_SECONDS=$peer_seconds "$scripts/peers.sh" "$@")
    wait $! || echo "    this failed: scripts/peers.sh $*" >&2
}
# What is known of some measurements; once what is not known of any.
of_peer() { # KEY…
    local key list=()
    for key in "$@"; do
        if [[ -n ${peer[$key]:-} ]]; then list+=("${key%%_*}: ${peer[$key]}"); fi
    done
    ((${#list[@]} > 0)) || list=("not measured")
    local IFS=";"
    echo "${list[*]}" | sed 's/;/; /g'
}
# How many times as much as a peer it is here, and the floor was where both were set. Of a time, less is better.
against() { # KEY FIGURE FLOOR
    local figure=${peer[$1]:-}
    figure=${figure%%[ /]*}
    if [[ $figure =~ ^[0-9]+$ ]] && ((figure > 0)); then
        calculate "printf \"%.2f×; the floor was %.2f×\", $2 / $figure, $3"
    else
        echo "–"
    fi
}

# What TigerBeetle makes with 1,000,000 accounts, as a part of what it makes with 1,000.
share_of_peer() {
    local many=${peer[tigerbeetle_8192_many]:-} few=${peer[tigerbeetle_8192]:-}
    if [[ ${many%%/*} =~ ^[0-9]+$ && ${few%%/*} =~ ^[1-9][0-9]*$ ]]; then
        calculate "printf \"tigerbeetle: %.2f×, without a tree\", ${many%%/*} / ${few%%/*}"
    else
        echo "not measured"
    fi
}

measure_peers tigerbeetle_8192_4 tigerbeetle_8192
best=0 best_clients=1
for clients in 1 2 4; do
    measure batch --size 8192 --clients "$clients" --spawn 3 --duration "$duration"
    rate=$(number throughput_per_second)
    if [[ $(calculate "print ($rate > $best)") == 1 ]]; then best=$rate best_clients=$clients; fi
done
row "batch of 8,192, up to 4 clients" "$(of_peer tigerbeetle_8192 tigerbeetle_8192_4)" \
    "$(whole "$best")/s, $best_clients clients" "$(against tigerbeetle_8192 "$best" 200000/159000)" \
    "200,000/s" "450,000/s" "$(verdict more "$best" 200000 450000)"

measure_peers tigerbeetle_1000
measure batch --size 1000 --clients 1 --spawn 3 --duration "$duration"
rate=$(number throughput_per_second)
row "batch of 1,000, 1 client" "$(of_peer tigerbeetle_1000)" "$(whole "$rate")/s" \
    "$(against tigerbeetle_1000 "$rate" 100000/67500)" "100,000/s" "250,000/s" \
    "$(verdict more "$rate" 100000 250000)"

measure_peers redis
measure stream --window 16 --clients 64 --spawn 3 --duration "$duration"
rate=$(number throughput_per_second)
row "stream, 64 clients, window 16" "$(of_peer redis_64)" "$(whole "$rate")/s" \
    "$(against redis_64 "$rate" 80000/45361)" "80,000/s" "160,000/s" \
    "$(verdict more "$rate" 80000 160000)"

measure_peers tigerbeetle_unary etcd postgres
measure unary --clients 64 --spawn 3 --duration "$duration"
rate=$(number throughput_per_second)
row "unary, 64 clients" "$(of_peer postgres_unary_64 etcd_unary_64 tigerbeetle_unary)" "$(whole "$rate")/s" \
    "$(against postgres_unary_64 "$rate" 16000/1722)" "16,000/s" "35,000/s" "$(verdict more "$rate" 16000 35000)"

measure unary --clients 1 --spawn 3 --duration "$duration"
p50=$(quantile p50) p99=$(quantile p99)
# Both have to hold: the worse of the two in proportion to its floor and its goal.
judged=$(calculate "goal = $p50 <= 0.5 && $p99 <= 2; floor = $p50 <= 0.9 && $p99 <= 4
    print (goal ? \"goal\" : (floor ? \"floor\" : \"**below**\"))")
row "unary, 1 client, p50 / p99" "$(of_peer etcd_unary_1)" "$p50 / $p99 ms" \
    "$(against etcd_unary_1 "$p50*1000" 900/1330)" "0.9 / 4 ms" "0.5 / 2 ms" "$judged"

measure read --clients 64 --spawn 3 --duration "$duration"
rate=$(number throughput_per_second)
row "linearizable \`GetQuota\`, 64 clients on 3 nodes" "–" "$(whole "$rate")/s" "–" "30,000/s" "70,000/s" \
    "$(verdict more "$rate" 30000 70000)"

measure memory --scopes 10000 --spawn 3
megabytes=$(number more_with_the_quotas_after_a_restart_mb)
row "memory of 10,000 quotas over an empty node" "–" "$megabytes MB" "–" "10 MB" "5 MB" \
    "$(verdict less "$megabytes" 10 5)"

measure_peers tigerbeetle_8192_many tigerbeetle_8192
# By turns, three times: a shared machine may change more from one minute to the next than the two differ.
small=0 large=0
for _ in 1 2 3; do
    measure batch --size 8192 --clients 2 --scopes 1000 --spawn 3 --duration "$duration"
    small=$(calculate "print $small + $(number throughput_per_second)")
    measure batch --size 8192 --clients 2 --scopes "$many" --spawn 3 --duration "$duration"
    large=$(calculate "print $large + $(number throughput_per_second)")
done
share=$(calculate "print $large / ($small > 0 ? $small : 1)")
row "$(whole "$many") scopes against 1,000, batch throughput" "$(share_of_peer)" "$(rounded "$share")×" "–" "0.7×" "0.9×" \
    "$(verdict more "$share" 0.7 0.9)"

# Calls come at three times the rate that is answered, whatever becomes of them. By turns, as above.
overloaded() { # WHO shared|apart
    local most=0 kept=0 memory=0 overloaded_memory=0 calls connections=1
    for _ in 1 2 3; do
        measure batch --size 1000 --clients 8 --timeout 1s --spawn 3 --duration "$duration"
        rate=$(number throughput_per_second)
        most=$(calculate "print $most + $rate") memory=$((memory + $(peak_memory)))
        calls=$(calculate "printf \"%d\", 3 * $rate / 1000 + 1")
        [[ $2 == shared ]] || connections=$((2 * calls))
        measure batch --size 1000 --clients $((2 * calls)) --connections "$connections" --rate "$calls" --timeout 1s \
            --spawn 3 --duration "$duration"
        kept=$(calculate "print $kept + $(number throughput_per_second)")
        overloaded_memory=$((overloaded_memory + $(peak_memory)))
    done
    share=$(calculate "print $kept / ($most > 0 ? $most : 1)")
    memory=$(calculate "print $overloaded_memory / ($memory > 0 ? $memory : 1)")
    row "three times the load, batches of 1,000 $1: granted in time, against full load" "–" \
        "$(rounded "$share")×, in $(rounded "$memory")× the memory" "–" "0.9×, in 1.25×" "–" \
        "$(calculate "print ($share >= 0.9 && $memory <= 1.25 ? \"floor\" : \"**below**\")")"
}
overloaded "of one client" shared
overloaded "of hundreds of clients" apart

measure failover --kills "$kills" --spawn 3
seconds=$(calculate "print $(quantile p99) / 1000")
row "kill −9 of the leader → next grant, $kills kills, p99" "–" "$(rounded "$seconds") s" "–" "1.5 s" "0.8 s" \
    "$(verdict less "$seconds" 1.5 0.8)"

measure recovery --events "$events" --holds "$holds" --spawn 3
seconds=$(calculate "print $(quantile max) / 1000")
row "restart of a node with $(whole "$events") events and $(whole "$holds") live holds" "–" "$(rounded "$seconds") s" \
    "–" "10 s" "3 s" "$(verdict less "$seconds" 10 3)"

sustained() { # WORK WORDS…
    measure batch --size 8192 --clients 2 --spawn 3 "${@:2}"
    share=$(number the_last_minute_against_the_first)
    row "$1: last minute against the first" "–" "$(rounded "$share")×, at $(whole "$(number throughput_per_second)")/s" "–" \
        "0.8×" "0.95×" "$(verdict more "$share" 0.8 0.95)"
}

# Ten minutes of holds that nobody gives back are a hundred million, 12 GB on each of three nodes of one machine.
if [[ -z $quick ]]; then
    sustained "sustained 10 minutes, batch, holds expire after 30 s" --ttl 30s --warm-up 35s --duration 10m
    sustained "sustained 4 minutes, batch, holds stay" --warm-up 5s --duration 4m
fi

cpu=$(sed -n 's/^model name[[:space:]]*: //p' /proc/cpuinfo 2>/dev/null | head -n 1)
memory=$(awk '/^MemTotal/ { printf "%.0f GiB", $2 / 1048576 }' /proc/meminfo 2>/dev/null || true)
echo "Measured on $(date -u +%Y-%m-%d): $(nproc) processors (${cpu:-unknown}), ${memory:-unknown} of memory, Linux $(uname -r | cut -d- -f1);"
echo "three nodes, peers and clients share them. \`scripts/bench.sh${quick:+ --quick}\` repeats it."
echo
echo "| work | peers, measured here | Quorate, measured here | against the first of them | floor | goal | |"
echo "|---|---|---|---|---|---|---|"
printf '%s\n' "${rows[@]}"
echo
echo "Commands:"
echo
echo '```'
printf '%s\n' "${commands[@]}"
echo '```'
