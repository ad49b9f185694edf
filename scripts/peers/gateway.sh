# shellcheck shell=bash disable=SC2154 # scripts/peers.sh sets $work.
# Sourced by scripts/peers.sh: the call of `quorate bench gateway` on PostgreSQL and Redis. Both implement
#
#   gateway_hold KEY USER MODEL INPUT OUTPUT [TIME]   holds an estimate for 10 minutes
#   gateway_commit KEY INPUT OUTPUT [TIME]            books the actual use, above limits and after expiry too
#
# They answer with the cost in nanodollars, or -1 (month), -2 (daily cap), -3 (rate of output tokens), -4 (key reused)
# or -5 (unknown user, model or hold). A repeat gets the first answer. Only the check gives a time.

readonly GATEWAY_USERS=10000

# User 0 has 150,000 a month, 90,000 a day and 100 output tokens a minute. Tokens of model-0 cost 150 and 600.
check_gateway() { # postgres|redis
    local time expected verb key rest words answer
    while read -r time expected verb key rest; do
        read -ra words <<<"${rest%%#*}"
        answer=$("$1_call" "$(date -ud "2028-$time" +%s)" "$verb" "$key" "${words[@]}")
        [[ $answer == "$expected" ]] || die "$1 answers $answer and not $expected to: $verb $key $rest"
    done <<'CALLS'
02-28T12:00  60000 hold a 0 model-0 0 100
02-28T12:00  60000 hold a 0 model-0 0 100   # a repeat
02-28T12:00     -4 hold a 0 model-0 1 100
02-28T12:00     -3 hold b 0 model-0 0 1
02-28T12:00     -2 hold c 0 model-0 201 0   # held cost counts
02-28T12:00     -5 hold d 0 model-x 1 0
02-28T12:00     -5 commit b 1 1
02-28T12:00  30000 commit a 0 50
02-28T12:00  30000 commit a 0 50            # booked once
02-28T12:00     -4 commit a 0 51
02-28T12:00     -3 hold b 0 model-0 0 1     # a denial is replayed too
02-28T12:00     -3 hold e 0 model-0 0 51
02-28T12:00  60000 hold f 0 model-1 0 50    # unused tokens have returned
02-28T12:09     -2 hold g 0 model-0 1 0
02-28T12:10  60000 hold h 0 model-0 0 100   # f has expired, and the bucket is full
02-28T12:10  75000 commit h 100 100         # above the cap
02-28T12:10    300 commit f 1 0             # after its expiry
02-29T00:00     -1 hold i 0 model-0 299 0
02-29T00:00  44700 hold j 0 model-0 298 0   # a new day
03-01T00:00  90000 hold k 0 model-0 600 0   # a new month
CALLS
    answer=$("$1_events")
    [[ $answer == 15 ]] || die "$1 has $answer audit records for 10 holds, 3 commits and 2 expiries"
}

postgres_events() { sql -c 'select count(*) from event'; }
postgres_call() { # TIME VERB KEY ARGUMENT…
    sql -c "select gateway_$2(md5('$3')::uuid, $(printf "'%s', " "${@:4}") to_timestamp($1))"
}

postgres_gateway_peer() { # KEY
    local setup="1 node" connections=(64) count tps best=0 best_count
    if ! has_postgres; then
        say "$1" "not installed"
        return
    fi
    start_postgres
    if [[ $1 != postgres_gateway ]]; then
        start_standbys
        setup="3 nodes with quorum commit"
    fi
    sql -v users="$GATEWAY_USERS" -f "$HERE/gateway.sql" -c 'insert into account values (0, 150000, 90000, 100)'
    check_gateway postgres
    if [[ $1 == postgres_gateway_budget ]]; then
        sql -f "$HERE/gateway-budget.sql"
        # Further connections only queue for the lock of the budget's row.
        connections=(1 2 4 8 16 64) setup+=" and one budget above all users"
    fi
    for count in "${connections[@]}"; do
        # No number of connections inherits the dead rows of another.
        ((best == 0)) || sql -c vacuum -c checkpoint
        tps=$(pgbench_rate "$count" -D users="$GATEWAY_USERS" -f "$HERE/gateway.pgbench")
        if ((tps > best)); then best=$tps best_count=$count; fi
    done
    [[ $(sql -c "select min(result) > 0 and 2 * count(*) filter (where kind = 'commit') = count(*)
        from event where account > 0") == t ]] || die "PostgreSQL has not granted and committed every call"
    [[ $1 != postgres_gateway_budget ]] || check_budget
    say "$1" "$best/s on $setup, connections: $best_count"
    stop_postgres
}

check_budget() {
    [[ $(sql -c 'select (held, month_used) = (0, (select sum(month_used) from account where id > 0)) from total') == t ]] ||
        die "PostgreSQL's budget is not the sum of its users"
    sql -c 'update total set month_limit = month_used + 150'
    [[ $(postgres_call "$EPOCHSECONDS" hold last 1 model-0 1 0) == 150 &&
        $(postgres_call "$EPOCHSECONDS" hold over 2 model-0 1 0) == -1 ]] || die "PostgreSQL does not enforce its budget"
}

redis() { redis-cli -e -s "$work/redis.sock" "$@"; }
redis_events() { redis xlen events; }
redis_call() { redis fcall "gateway_$2" 0 "${@:3}" "$1"; }

redis_gateway_peer() {
    local rate
    if ! command -v redis-server >/dev/null; then
        say redis_gateway "not installed"
        return
    fi
    redis-server --port 0 --unixsocket "$work/redis.sock" --dir "$(mktemp -dp "$work")" --appendonly yes \
        --appendfsync always --auto-aof-rewrite-percentage 0 --save '' >"$work/redis.log" 2>&1 &
    pids+=($!)
    wait_until 10 redis ping || silent redis-server "$work/redis.log"
    redis -x function load <"$HERE/gateway.lua" >/dev/null
    redis fcall gateway_set_up 0 0 0 150000 90000 100 >/dev/null
    redis fcall gateway_set_up 0 1 "$GATEWAY_USERS" 3e15 2e15 6e9 >/dev/null
    check_gateway redis
    rate=$(python3 "$HERE/gateway_redis.py" "$work/redis.sock" "$GATEWAY_USERS" "$SECONDS_EACH")
    say redis_gateway "$rate/s on 1 node"
    stop_all
}
