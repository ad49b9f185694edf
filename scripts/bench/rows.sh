# shellcheck shell=bash disable=SC2154 # scripts/bench.sh sets the options.
# Sourced by scripts/bench.sh: the rows of its table. Targets of speed are ratios of two figures of one run.

readonly HEADLINE=(gateway gateway-single pool
    batch-8192 batch-1000 labels stream unary latency read lifecycle lifecycle-stream lease)
readonly OTHERS=(user-memory users aged memory scopes overload failover restart sustained)

steady_holds=1000000 aged_days=92
headline_seconds=8 other_seconds=20 peer_seconds=8 kills=50 events=1000000 live_holds=100000 many_scopes=1000000
if [[ -n $quick ]]; then
    headline_seconds=3 other_seconds=3 peer_seconds=2 kills=3 events=20000 live_holds=2000 many_scopes=20000
    steady_holds=200000 aged_days=2
fi
if [[ -n $seconds ]]; then
    headline_seconds=$seconds other_seconds=$seconds peer_seconds=$((seconds < 8 ? seconds : 8))
fi
: "${pairs:=5}"

declare -A peer=() listed=()
lines=() commands=()

list_command() { # WORDS…
    [[ -n ${listed[$*]:-} ]] || commands+=("quorate bench $* --spawn 3")
    listed[$*]=yes
}

measure() { # WORDS…
    list_command "$@"
    run_bench "$@"
}

measure_headline() { measure "$@" "${workload[@]}" --duration "${headline_seconds}s"; }
throughput() { number throughput_per_second; }

# The largest peak of a node, in bytes. The load generator has one too.
peak_memory() {
    grep -o '"nodes":\[[^]]*' <<<"$report" | grep -o '"peak_memory_bytes":[0-9][0-9]*' | cut -d: -f2 | sort -n |
        tail -n 1 || die "the report has no peak memory of a node"
}

# Called right before the run that the peers are compared with, because a shared machine's speed drifts.
measure_peers() { # KEY…
    local name key figure directory=${TMPDIR:-/tmp}
    [[ -n $with_peers ]] || return 0
    if [[ -n $data_dir ]]; then directory=$(mkdir -p "$data_dir" && cd "$data_dir" && pwd); fi
    # One call each, so that a peer that fails does not take the others with it.
    for name in "$@"; do
        echo "scripts/peers.sh $name" >&2
        while IFS=$'\t' read -r key figure; do
            peer[$key]=$figure
            echo "    $key: $figure" >&2
        done < <(TMPDIR=$directory PEERS_SECONDS=$peer_seconds "$QUORATE_ROOT/scripts/peers.sh" "$name")
        wait $! || echo "    this failed: scripts/peers.sh $name" >&2
    done
}

# The first number that a peer reported; nothing when it was not measured.
peer_number() { # KEY
    if [[ ${peer[$1]:-} =~ ^[1-9][0-9]* ]]; then echo "${BASH_REMATCH[0]}"; fi
}

peer_text() { # KEY…
    local -A names=([etcd]=etcd [postgres]=PostgreSQL [redis]=Redis [tigerbeetle]=TigerBeetle)
    local key part text=""
    for key in "$@"; do
        part="${names[${key%%_*}]}: ${peer[$key]:-not measured}"
        [[ $text == *"$part"* ]] || text+=${text:+; }$part
    done
    echo "$text"
}

row() { # WORK FIGURE [PEERS RATIO TARGET VERDICT]
    lines+=("| $1 | $2 | ${3:-–} | ${4:-–} | ${5:-–} | ${6:-–} |")
    echo "    ${lines[-1]}" >&2
}

# A row judged by the ratio of VALUE to the first peer's figure, if there is one.
peer_row() { # WORK FIGURE VALUE least|most TARGET KEY…
    local base ratio="" judged="" sign=">="
    base=$(peer_number "$6")
    [[ $4 == least ]] || sign="<="
    if [[ -n $base ]]; then ratio="$(rounded "$3 / $base")×" judged=$(verdict "$3 / $base $sign $5"); fi
    row "$1" "$2" "$(peer_text "${@:6}")" "$ratio" "at $4 $5×" "$judged"
}

throughput_row() { # WORK TARGET KEY…
    local rate
    rate=$(throughput)
    peer_row "$1" "$(whole "$rate")/s" "$rate" least "${@:2}"
}

guide_figures() {
    local rate cpu bytes
    rate=$(throughput) && cpu=$(number node_cpu_per_operation_us) && bytes=$(number stored_per_operation_b) || return
    echo "$(whole "$rate")/s, p99 $(whole "$(latency_ms p99)") ms; per node $(whole "$cpu") µs and $(whole "$bytes") B each"
}

guide_row() { # WORK WORDS…
    local figures
    measure "${@:2}"
    figures=$(guide_figures)
    row "$1" "$figures"
}

row_gateway() {
    guide_row "gateway calls in batches of 500" "${gateway_batches[@]}"
    guide_row "the same with reported cost, a label cap and statements" "${gateway_batches[@]}" \
        --reported-cost --label-cap --statements
}

# The peers run before Quorate in odd pairs and after it in even ones, so that a drift in speed favours neither.
row_gateway_single() {
    local keys=(postgres_gateway{,_quorum,_budget} redis_gateway) pair key base
    local -A figures=() ratios=() targets=([postgres_gateway]=1.5 [postgres_gateway_quorum]=2.4 [postgres_gateway_budget]=10)
    for ((pair = 1; pair <= pairs; pair++)); do
        ((pair % 2 == 0)) || measure_peers "${keys[@]}"
        measure gateway --clients 64 --duration "${headline_seconds}s"
        ((pair % 2 == 1)) || measure_peers "${keys[@]}"
        figures[rate]+=" $(throughput)" figures[p99]+=" $(latency_ms p99)"
        figures[cpu]+=" $(number node_cpu_per_operation_us)" figures[bytes]+=" $(number stored_per_operation_b)"
        for key in "${keys[@]}"; do
            base=$(peer_number "$key")
            [[ -z $base ]] || figures[$key]+=" $base" ratios[$key]+=" $(calculate "$(throughput) / $base")"
        done
    done
    # shellcheck disable=SC2086 # One word for each pair.
    for key in "${!figures[@]}"; do figures[$key]=$(whole "$(median ${figures[$key]})"); done
    row "single gateway calls, 64 tasks of one client, median of $pairs" \
        "${figures[rate]}/s, p99 ${figures[p99]} ms; per node ${figures[cpu]} µs and ${figures[bytes]} B each"
    # shellcheck disable=SC2086 # One word for each pair.
    for key in "${keys[@]}"; do
        [[ -n ${ratios[$key]:-} ]] || continue
        base=$(median ${ratios[$key]})
        row "the same, against \`$key\`" "" "${figures[$key]}/s" "$(rounded "$base")× ($(spread ${ratios[$key]}))" \
            "${targets[$key]:+at least ${targets[$key]}×}" "${targets[$key]:+$(verdict "$base >= ${targets[$key]}")}"
    done
    guide_row "the same over 64 connections" gateway --clients 64 --connections 64 --duration "${headline_seconds}s"
}

row_pool() {
    guide_row "single jobs that queue for 64 GPUs, 64 tasks" pool --clients 64 --duration "${headline_seconds}s"
    guide_row "jobs in batches of 500" pool --size 500 --duration "${headline_seconds}s"
}

row_user_memory() {
    local bytes
    measure gateway --count 1 --memory
    bytes=$(number memory_per_active_user_b)
    row "memory of a user who has called 20 models, after a restart" "$(whole "$bytes") B"
}

row_users() {
    local pair few=0 many=0
    for ((pair = 0; pair < pairs; pair++)); do
        measure "${gateway_batches[@]}"
        few=$(calculate "$few + $(number node_cpu_per_operation_us) / $pairs")
        measure "${gateway_batches[@]}" --users "$many_scopes"
        many=$(calculate "$many + $(number node_cpu_per_operation_us) / $pairs")
    done
    row "CPU time of a gateway call, $(whole "$many_scopes") users against 10,000" \
        "$(whole "$many") µs against $(whole "$few") µs" "" "$(rounded "$many / $few")×" "at most 1.5×" \
        "$(verdict "$many / $few <= 1.5")"
}

row_aged() {
    aged_folder=$(mktemp -d)
    trap 'rm -rf "$aged_folder"' EXIT
    local backup=$aged_folder/aged.backup ledger="on a ledger of $aged_days days"
    local timed=(--duration "${headline_seconds}s" --restore "$backup")
    QUORATE_BIN=$program "$QUORATE_ROOT/scripts/aged-ledger.sh" "$backup" "$aged_days" >&2
    guide_row "gateway calls in batches of 500, $ledger" "${gateway_batches[@]}" --restore "$backup"
    guide_row "single gateway calls, $ledger" gateway "${timed[@]}"
    guide_row "single jobs, $ledger" pool "${timed[@]}"
    guide_row "jobs in batches of 500, $ledger" pool --size 500 "${timed[@]}"
    commands=("${commands[@]//"$aged_folder/"/}")
}

row_batch_8192() {
    local clients rate best=0 best_clients=1
    measure_peers tigerbeetle_8192_4 tigerbeetle_8192
    for clients in 1 2 4; do
        measure_headline batch --size 8192 --clients "$clients"
        rate=$(throughput)
        if holds "$rate > $best"; then best=$rate best_clients=$clients; fi
    done
    peer_row "batch of 8,192, best of 1, 2 and 4 clients" "$(whole "$best")/s with $best_clients" "$best" \
        least 1.26 tigerbeetle_8192 tigerbeetle_8192_4
}

row_batch_1000() {
    measure_peers tigerbeetle_1000
    measure_headline batch --size 1000 --clients 1
    throughput_row "batch of 1,000, 1 client" 1.48 tigerbeetle_1000
}

row_labels() {
    local work="batch of 8,192 with a label of 32 bytes, 2 clients" words=(batch --size 8192 --clients 2 --payload 32)
    local one four best=tigerbeetle_8192
    measure_peers tigerbeetle_8192 tigerbeetle_8192_4
    one=$(peer_number tigerbeetle_8192) four=$(peer_number tigerbeetle_8192_4)
    ((${four:-0} <= ${one:-0})) || best=tigerbeetle_8192_4
    measure_headline "${words[@]}"
    throughput_row "$work" 1 "$best"
}

row_stream() {
    measure_peers redis
    measure_headline stream --window 16 --clients 64
    throughput_row "stream, 64 clients, window 16" 2.5 redis_64
}

row_lease() {
    measure_peers redis
    measure lease --clients 16 --duration "${headline_seconds}s"
    throughput_row "local spends from leases, 16 limiters; $(whole "$(number spends_per_log_command)") per log command" \
        50 redis_64
}

row_unary() {
    measure_peers tigerbeetle_unary etcd_unary_64 postgres
    measure_headline unary --clients 64
    throughput_row "unary, 64 clients" 10 postgres_unary_64 etcd_unary_64 tigerbeetle_unary
}

row_latency() {
    local p50
    measure_peers etcd_unary_1
    measure_headline unary --clients 1
    p50=$(latency_ms p50)
    # The peer reports microseconds.
    peer_row "unary, 1 client, p50 / p99" "$p50 / $(latency_ms p99) ms" "$p50 * 1000" most 0.68 etcd_unary_1
}

row_read() {
    measure read --clients 64 --duration "${headline_seconds}s"
    row "linearizable \`GetQuota\`, 64 clients on 3 nodes" "$(whole "$(throughput)")/s"
}

lifecycle() { # HOW PEER-KEY WORDS…
    local rate lifecycles figure base ratio="" peers=""
    # Longer, to average out flushes. The timeout lets projections catch up after the holds are made.
    measure lifecycle "${@:3}" --holds "$steady_holds" --duration "$((3 * headline_seconds))s" --timeout 2m
    rate=$(throughput)
    lifecycles=$(number lifecycles_per_second)
    figure="$(whole "$rate") commands/s, $(whole "$lifecycles") lifecycles/s"
    [[ $report != *'"problem":"'* ]] || figure+="; **some calls failed**"
    base=$(peer_number "$2")
    if [[ -n $base ]]; then peers="$(peer_text "$2"), reserves only" ratio="$(rounded "$rate / $base")×"; fi
    row "reserve, commit and release among $(whole "$steady_holds") live holds, $1" "$figure" "$peers" "$ratio"
}

row_lifecycle() {
    local bytes ratio work="p99 of a linearizable read beside that load, against idle"
    measure_peers tigerbeetle_1000
    lifecycle "batch of 1,000, 4 clients" tigerbeetle_1000 --size 1000 --clients 4 --memory
    if ratio=$(number read_p99_load_against_idle); then
        row "$work" "$(number read_p99_under_load_ms) ms against $(number read_p99_idle_ms) ms" "" \
            "$(rounded "$ratio")×" "at most 10×" "$(verdict "$ratio <= 10")"
    else
        row "$work" "reads failed" "" "" "at most 10×" "$(verdict 0)"
    fi
    bytes=$(number memory_per_live_hold_b)
    row "memory of a live hold with a job and two labels, after a restart" "$(whole "$bytes") B" "" "" "at most 250 B" \
        "$(verdict "$bytes <= 250")"
}

row_lifecycle_stream() {
    measure_peers redis
    lifecycle "64 streams" redis_64 --window 16 --clients 64 --reads 0
    measure_peers redis
    lifecycle "64 streams, with TLS, an API key and idempotency keys" redis_64 \
        --window 16 --clients 64 --secure --idempotency-keys --reads 0
}

row_memory() {
    measure memory --scopes 10000
    row "memory of 10,000 quotas over an empty node" "$(number more_with_the_quotas_after_a_restart_mb) MB"
}

row_scopes() {
    local pair small=0 large=0 peer_small peer_large peers
    measure_peers tigerbeetle_8192_many tigerbeetle_8192
    for ((pair = 0; pair < pairs; pair++)); do
        measure batch --size 8192 --clients 2 --scopes 1000 --duration "${other_seconds}s"
        small=$(calculate "$small + $(throughput)")
        measure batch --size 8192 --clients 2 --scopes "$many_scopes" --duration "${other_seconds}s"
        large=$(calculate "$large + $(throughput)")
    done
    peer_small=$(peer_number tigerbeetle_8192) peer_large=$(peer_number tigerbeetle_8192_many)
    peers=$(peer_text tigerbeetle_8192_many)
    if [[ -n $peer_small && -n $peer_large ]]; then
        peers="TigerBeetle: $(rounded "$peer_large / $peer_small")×, without a tree"
    fi
    row "$(whole "$many_scopes") scopes against 1,000, batch throughput" \
        "$(whole "$(calculate "$large / $pairs")")/s against $(whole "$(calculate "$small / $pairs")")/s" "$peers" \
        "$(rounded "$large / $small")×" "at least 0.7×" "$(verdict "$large / $small >= 0.7")"
}

# Open loop: calls arrive at three times the rate that the run before has answered.
overload() { # WHO shared|separate
    local pair rate calls connections=1 full=0 goodput=0 full_memory=0 memory=0
    for ((pair = 0; pair < pairs; pair++)); do
        measure batch --size 1000 --clients 8 --timeout 1s --duration "${other_seconds}s"
        rate=$(throughput)
        full=$(calculate "$full + $rate") full_memory=$(calculate "$full_memory + $(peak_memory)")
        calls=$(calculate "int(3 * $rate / 1000) + 1")
        # --connections takes at most 1,024.
        [[ $2 == shared ]] || connections=$((calls < 512 ? 2 * calls : 1024))
        measure batch --size 1000 --clients $((2 * calls)) --connections "$connections" --rate "$calls" --timeout 1s \
            --duration "${other_seconds}s"
        goodput=$(calculate "$goodput + $(throughput)") memory=$(calculate "$memory + $(peak_memory)")
    done
    row "goodput at three times the load against full load, $1" \
        "$(whole "$(calculate "$goodput / $pairs")")/s against $(whole "$(calculate "$full / $pairs")")/s" "" \
        "$(rounded "$goodput / $full")×, in $(rounded "$memory / $full_memory")× the memory" \
        "at least 0.9×, in at most 1.25×" "$(verdict "$goodput / $full >= 0.9 && $memory / $full_memory <= 1.25")"
}

row_overload() {
    overload "one connection" shared
    overload "a connection per client" separate
}

row_failover() {
    measure failover --kills "$kills"
    row "SIGKILL of the leader to the next grant, $kills kills, p99" "$(rounded "$(latency_ms p99) / 1000") s"
}

row_restart() {
    measure recovery --events "$events" --holds "$live_holds"
    row "restart of a node with $(whole "$events") events and $(whole "$live_holds") live holds" \
        "$(rounded "$(latency_ms max) / 1000") s"
}

sustained() { # WORK WORDS…
    local ratio
    measure batch --size 8192 --clients 2 "${@:2}"
    ratio=$(number the_last_minute_against_the_first)
    row "$1: last minute against the first" "$(whole "$(throughput)")/s" "" "$(rounded "$ratio")×" "at least 0.8×" \
        "$(verdict "$ratio >= 0.8")"
}

row_sustained() {
    if [[ -n $quick ]]; then
        echo "--quick skips the sustained rows" >&2
        return
    fi
    sustained "10 minutes of batches, holds expire after 30 s" --ttl 30s --warm-up 35s --duration 10m
    # Ten minutes of holds that stay would not fit in 24 GiB on a fast machine.
    sustained "4 minutes of batches, holds stay" --warm-up 5s --duration 4m
}

measure_rows() {
    local name
    if [[ " ${selected[*]} " == *" headline "* ]]; then
        read -ra selected <<<"${selected[*]/#headline/${HEADLINE[*]}}"
    fi
    select_rows "${HEADLINE[@]}" "${OTHERS[@]}"
    find_program
    for name in "${selected[@]}"; do "row_${name//-/_}"; done
    caption
    echo
    echo "| work | Quorate | peers | ratio | target | verdict |"
    echo "|---|---|---|---|---|---|"
    printf '%s\n' "${lines[@]}"
    echo
    echo '```'
    printf '%s\n' "${commands[@]}"
    echo '```'
}
