#!/usr/bin/env bash
# The same reservations on what a user would pick instead: etcd (3 nodes), PostgreSQL (1 node), Redis
# (1 node), TigerBeetle (3 replicas). Every write is on disk before it is acknowledged; loopback only.
# Prints one line per measurement, KEY and FIGURE with a tab between; what is not installed says so.
# Installs nothing.
#
#   scripts/peers.sh [etcd] [postgres] [redis] [tigerbeetle]     all of them when none is named; of etcd and
#                                                                TigerBeetle also one KEY alone
#   scripts/peers.sh [postgres_gateway] [redis_gateway]          the call of `quorate bench gateway`
#   scripts/peers.sh postgres_gateway_quorum                     the same with two standbys and quorum commit
#   scripts/peers.sh postgres_gateway_budget                     and with one budget above all users
#
#   PEERS_SECONDS   how long each is measured; 8
#   TIGERBEETLE     its program; tigerbeetle
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

readonly HERE=$QUORATE_ROOT/scripts/peers
readonly SECONDS_EACH=${PEERS_SECONDS:-8} USERS=1000
TIGERBEETLE=${TIGERBEETLE:-tigerbeetle}

work=$(mktemp -d)
pids=()

stop_all() {
    local pid
    for pid in ${pids[@]+"${pids[@]}"}; do kill "$pid" 2>/dev/null || true; done
    for pid in ${pids[@]+"${pids[@]}"}; do wait "$pid" 2>/dev/null || true; done
    pids=()
}

finish() {
    stop_all
    stop_postgres || true
    rm -rf "$work"
}
trap finish EXIT

# Ends: the log goes with everything else.
silent() { # PEER LOG
    tail -n 15 "$2" >&2 || true
    die "$1 does not answer; this is the end of its log"
}

say() { printf '%s\t%s\n' "$1" "$2"; }

# The rest of a line behind NAME=, up to the next space.
field() { # NAME LINE
    sed -n "s|.*\b$1=\([^ ]*\).*|\1|p" <<<"$2"
}

wait_until() { # SECONDS COMMAND…
    local deadline=$((SECONDS + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < deadline)) || return 1
        sleep 0.2
    done
}

etcd_peer() { # [KEY]
    local program=$CARGO_TARGET_DIR/peers/release/examples/quorate-peer-etcd node cluster endpoints line
    if ! command -v etcd >/dev/null; then
        say etcd_unary_64 "not installed"
        say etcd_unary_1 "not installed"
        return
    fi
    if ! command -v protoc >/dev/null && [[ ! -x $program ]]; then
        say etcd_unary_64 "protoc is not installed, which its client needs"
        say etcd_unary_1 "protoc is not installed, which its client needs"
        return
    fi
    cargo build --release --examples --locked --quiet --manifest-path "$HERE/etcd/Cargo.toml" --target-dir "$CARGO_TARGET_DIR/peers" >&2
    cluster=n1=http://127.0.0.1:23801,n2=http://127.0.0.1:23802,n3=http://127.0.0.1:23803
    endpoints=http://127.0.0.1:23791,http://127.0.0.1:23792,http://127.0.0.1:23793
    for node in 1 2 3; do
        etcd --name "n$node" --data-dir "$work/etcd$node" --initial-cluster "$cluster" --initial-cluster-state new \
            --listen-client-urls "http://127.0.0.1:2379$node" --advertise-client-urls "http://127.0.0.1:2379$node" \
            --listen-peer-urls "http://127.0.0.1:2380$node" --initial-advertise-peer-urls "http://127.0.0.1:2380$node" \
            >"$work/etcd$node.log" 2>&1 &
        pids+=($!)
    done
    # Planting fails as long as there is no leader.
    wait_until 30 "$program" "$endpoints" 1 1 flat 1 || silent etcd "$work/etcd1.log"
    if [[ ${1:-} != etcd_unary_1 ]]; then
        line=$("$program" "$endpoints" 64 "$SECONDS_EACH" hier "$USERS")
        say etcd_unary_64 "$(field reserves/s "$line")/s on 3 nodes"
    fi
    if [[ ${1:-} != etcd_unary_64 ]]; then
        line=$("$program" "$endpoints" 1 "$SECONDS_EACH" flat "$USERS")
        say etcd_unary_1 "$(field p50_us "$line") / $(field p99_us "$line") µs on 3 nodes, without a tree"
    fi
    stop_all
}

postgres_bin=$(find /usr/lib/postgresql -maxdepth 2 -name bin 2>/dev/null | sort -V | tail -n 1) || true
as=()

has_postgres() { [[ -x $postgres_bin/initdb ]] && command -v pgbench >/dev/null; }
sql() { psql -XqAt -v ON_ERROR_STOP=1 -h "$work" -U postgres "$@"; }

run_postgres() { # NAME PORT
    # Nobody but this script has its socket.
    "${as[@]}" "$postgres_bin/pg_ctl" -D "$work/pg/$1" -l "$work/pg/$1.log" -w start -o "-c listen_addresses= -k $work \
        -p $2 -c cluster_name=$1 -c shared_buffers=1GB -c max_connections=200 -c timezone=UTC" >/dev/null 2>&1 ||
        silent PostgreSQL "$work/pg/$1.log"
}

start_postgres() {
    mkdir "$work/pg"
    # It refuses to run as root.
    if ((EUID == 0)); then
        as=(setpriv --reuid postgres --regid postgres --clear-groups)
        chmod 755 "$work"
        chown postgres "$work" "$work/pg"
    fi
    "${as[@]}" "$postgres_bin/initdb" -D "$work/pg/primary" -U postgres -A trust >/dev/null
    run_postgres primary 5432
}

has_quorum() { [[ $(sql -c "select count(*) from pg_stat_replication where sync_state = 'quorum'") == 2 ]]; }

# As in Raft, a commit is on the disks of two nodes of three.
start_standbys() {
    local number
    for number in 1 2; do
        "${as[@]}" "$postgres_bin/pg_basebackup" -h "$work" -U postgres -D "$work/pg/standby$number" -R -c fast
        run_postgres "standby$number" $((5432 + number))
    done
    sql -c "alter system set synchronous_standby_names = 'any 1 (standby1, standby2)'" -c 'select pg_reload_conf()' >/dev/null
    wait_until 30 has_quorum || silent PostgreSQL "$work/pg/primary.log"
}

stop_postgres() {
    local pid_file
    for pid_file in "$work"/pg/*/postmaster.pid; do
        [[ ! -f $pid_file ]] || "${as[@]}" "$postgres_bin/pg_ctl" -D "${pid_file%/*}" stop -m immediate >/dev/null
    done
    rm -rf "$work/pg"
}

pgbench_rate() { # CONNECTIONS OPTION…
    pgbench -n -M prepared -h "$work" -U postgres -c "$1" "${@:2}" -j 1 -T "$SECONDS_EACH" \
        postgres >"$work/pgbench.log" 2>&1 || silent PostgreSQL "$work/pgbench.log"
    sed -n 's/^tps = \([0-9]*\).*/\1/p' "$work/pgbench.log"
}

postgres_peer() {
    local tps
    if ! has_postgres; then
        say postgres_unary_64 "not installed"
        return
    fi
    start_postgres
    sql -f "$HERE/postgres.sql"
    printf '\\set q random(1000,1999)\nselect reserve(:q,1,true);\n' >"$work/reserve.sql"
    tps=$(pgbench_rate 64 -f "$work/reserve.sql")
    say postgres_unary_64 "$tps/s on 1 node"
    stop_postgres
}

redis_peer() {
    local sha rate
    if ! command -v redis-server >/dev/null || ! command -v redis-benchmark >/dev/null; then
        say redis_64 "not installed"
        return
    fi
    redis-server --bind 127.0.0.1 --port 16379 --dir "$work" --appendonly yes --appendfsync always --save '' \
        >"$work/redis.log" 2>&1 &
    pids+=($!)
    wait_until 10 redis-cli -p 16379 ping || silent redis-server "$work/redis.log"
    sha=$(redis-cli -p 16379 -x script load <"$HERE/redis.lua")
    rate=$(redis-benchmark -p 16379 -c 64 -n $((SECONDS_EACH * 30000)) -r "$USERS" -q evalsha "$sha" 3 \
        user:__rand_int__ team:1 org 1 2>/dev/null | tr '\r' '\n' | sed -n 's/.*: \([0-9]*\)\.[0-9]* requests per second.*/\1/p' | tail -n 1)
    say redis_64 "$rate/s on 1 node"
    stop_all
}

# A measurement of it, or all of them.
tigerbeetle_peer() { # [KEY]
    local key batch clients count accounts replica option rate addresses=13001,13002,13003
    # Its own benchmark, of pending transfers between flat accounts: it has no tree.
    while read -r key batch clients count accounts; do
        [[ ${1:-$key} == "$key" ]] || continue
        if ! command -v "$TIGERBEETLE" >/dev/null; then
            say "$key" "not installed"
            continue
        fi
        for replica in 0 1 2; do
            "$TIGERBEETLE" format --cluster=0 --replica="$replica" --replica-count=3 "$work/$key.$replica" \
                >"$work/$key.log" 2>&1 || silent tigerbeetle "$work/$key.log"
            "$TIGERBEETLE" start --addresses="$addresses" "$work/$key.$replica" >"$work/$key.$replica.log" 2>&1 &
            pids+=($!)
        done
        # The size of a batch has had two names.
        for option in count size; do
            timeout 300 "$TIGERBEETLE" benchmark --addresses="$addresses" --account-count="$accounts" \
                --transfer-pending "--transfer-batch-$option=$batch" --clients="$clients" --transfer-count="$count" \
                >"$work/$key.log" 2>&1 </dev/null && break
            grep -q 'unexpected argument' "$work/$key.log" || silent tigerbeetle "$work/$key.log"
        done
        rate=$(sed -n 's/.*load accepted = \([0-9]*\).*/\1/p' "$work/$key.log" | tail -n 1)
        [[ -n $rate ]] || silent tigerbeetle "$work/$key.log"
        say "$key" "$rate/s on 3 replicas, clients: $clients, without a tree"
        stop_all
        rm -f "$work/$key".*
    done <<WORK
tigerbeetle_8192 8189 1 1000000 1000
tigerbeetle_8192_4 8189 4 1000000 1000
tigerbeetle_8192_many 8189 1 2000000 1000000
tigerbeetle_1000 1000 1 500000 1000
tigerbeetle_unary 1 16 2000 1000
WORK
}

# shellcheck source=scripts/peers/gateway.sh
source "$HERE/gateway.sh"

readonly ALL=(etcd postgres redis tigerbeetle postgres_gateway{,_quorum,_budget} redis_gateway)
peers=("$@")
((${#peers[@]} > 0)) || peers=("${ALL[@]}")
for peer in "${peers[@]}"; do
    case $peer in
    etcd | postgres | redis | tigerbeetle | redis_gateway) "${peer}_peer" ;;
    postgres_gateway | postgres_gateway_quorum | postgres_gateway_budget) postgres_gateway_peer "$peer" ;;
    etcd_unary_64 | etcd_unary_1) etcd_peer "$peer" ;;
    tigerbeetle_*) tigerbeetle_peer "$peer" ;;
    *) die "$peer is not a peer: ${ALL[*]}" ;;
    esac
done
