#!/usr/bin/env bash
# Measures three nodes with 1,000 rules and an alert on every quota against three without, by turns, and prints a
# Markdown table. Nothing else should run meanwhile.
#
#   scripts/bench-automation.sh PROGRAM [PAIRS [SECONDS [WARM_UP_SECONDS]]]   a release build; 7 pairs of 4 s after 4 s
set -euo pipefail

if [[ ! -x ${1:-} ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}" >&2
    exit 2
fi
readonly PROGRAM=$1 PAIRS=${2:-7} SECONDS_EACH=${3:-4} WARM_UP=${4:-4} USERS=1000

work=$(mktemp -d)
nodes=()
load=
stop_nodes() {
    if [[ -n $load ]]; then nodes+=("$load"); fi
    if ((${#nodes[@]})); then
        kill "${nodes[@]}" 2>/dev/null || true
        wait "${nodes[@]}" || true
    fi
    nodes=()
    rm -rf "$work/cluster"
}
trap 'stop_nodes; rm -rf "$work"' EXIT

# Three in a row, below the ephemeral ports; each node also takes the two that are 100 and 200 higher.
free_ports() {
    local first port
    while true; do
        first=$((20000 + RANDOM % 10000))
        for port in $((first))+{0,1,2}+{0,100,200}; do
            if (: <"/dev/tcp/127.0.0.1/$((port))") 2>/dev/null; then continue 2; fi
        done
        echo "127.0.0.1:$first,127.0.0.1:$((first + 1)),127.0.0.1:$((first + 2))"
        return
    done
}

fail() {
    echo "$1" >&2
    exit 1
}

client() { "$PROGRAM" --endpoints "$endpoints" "$@"; }

plan() { # a rule for each user
    local user
    echo "templates: [{name: bench, quotas: [{resource: bench_units, policy: {limit: 1000000000000000}}]}]"
    echo "rules:"
    for ((user = 0; user < USERS; user++)); do
        echo "  - {scope: $root, name: r$user, template: bench, pattern: '*/user$user', selector: '!suspended'}"
    done
}

# The load generator names its own tree, so rules and alert are put while it warms up.
govern() {
    local rules
    until root=$(client scope list --output json | grep -oE 'bench-[0-9a-f]+' | sort -u); do in_time; done
    plan >"$work/plan.yaml"
    client apply -f "$work/plan.yaml" >/dev/null
    client alert put full --scope "$root" >/dev/null
    while true; do
        rules=$(client rule list --output json)
        in_time
        grep -qE '"scanning": *true' <<<"$rules" || break
    done
}

in_time() {
    ((SECONDS < WARM_UP)) || fail "the rules were not in place within the warm-up; give it more than $WARM_UP seconds"
    sleep 0.05
}

check_governed() {
    local user=$root/team7/user7
    client rule explain "$user" --output json |
        python3 -c 'import json, sys; sys.exit(json.load(sys.stdin).get("template") != "bench")' ||
        fail "no rule governs $user"
    client quota set "$user" bench_units 1 >/dev/null
    [[ $(client alert list --firing --output json) == *"$user"* ]] || fail "no alert watches $user"
}

measure() { # on|off MODE; appends the rate of a new cluster to the file of both
    local config
    endpoints=$(free_ports)
    "$PROGRAM" cluster new --nodes "$endpoints" -o "$work/cluster" >/dev/null
    sed -i.on '/^\[tls\]/,/^first_token_hash/d' "$work"/cluster/node*/quorate.toml
    for config in "$work"/cluster/node*/quorate.toml; do
        "$PROGRAM" start --config "$config" 2>"${config%.toml}.log" &
        nodes+=($!)
    done
    client cluster init >/dev/null
    SECONDS=0
    "$PROGRAM" --endpoints "$endpoints" bench "$2" --realistic --scopes "$USERS" --warm-up "${WARM_UP}s" \
        --duration "${SECONDS_EACH}s" --output json >"$work/report" &
    load=$!
    if [[ $1 == on ]]; then govern; fi
    wait "$load"
    load=
    if [[ $1 == on ]]; then check_governed; fi
    python3 -c 'import json, sys; print(json.load(sys.stdin)["throughput_per_second"])' <"$work/report" >>"$work/$2-$1"
    stop_nodes
}

median() { sort -g | awk '{ all[NR] = $1 } END { print (all[int((NR + 1) / 2)] + all[int(NR / 2) + 1]) / 2 }'; }

echo "| work | off | on | ratio | single pairs |"
echo "|---|---|---|---|---|"
for mode in batch unary; do
    for ((pair = 0; pair < PAIRS; pair++)); do
        if ((pair % 2)); then order=(on off); else order=(off on); fi
        for side in "${order[@]}"; do measure "$side" "$mode"; done
    done
    paste "$work/$mode-on" "$work/$mode-off" | awk '{ print $1 / $2 }' | sort -g >"$work/ratios"
    printf '| %s | %.0f/s | %.0f/s | %.2f× | %.2f× to %.2f× |\n' "$mode" "$(median <"$work/$mode-off")" \
        "$(median <"$work/$mode-on")" "$(median <"$work/ratios")" "$(head -1 "$work/ratios")" "$(tail -1 "$work/ratios")"
done
