#!/usr/bin/env bash
# Measures three nodes with TLS and API keys against three without, by turns, and prints a Markdown table. Nothing
# else should run meanwhile.
#
#   scripts/bench-security.sh PROGRAM [PAIRS [SECONDS]]   a release build; 7 pairs of 4 s: about 4 minutes
set -euo pipefail

if [[ ! -x ${1:-} ]]; then
    sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}" >&2
    exit 2
fi
readonly PROGRAM=$1 PAIRS=${2:-7} SECONDS_EACH=${3:-4}

work=$(mktemp -d)
nodes=()
stop_nodes() {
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

measure() { # on|off MODE; appends the rate of a new cluster to the file of both
    local endpoints config
    endpoints=$(free_ports)
    "$PROGRAM" cluster new --nodes "$endpoints" -o "$work/cluster" >/dev/null
    local client=(env "QUORATE_CONTEXTS=$work/cluster/admin.toml" "$PROGRAM" --endpoints "$endpoints")
    if [[ $1 == off ]]; then
        sed -i.on '/^\[tls\]/,/^first_token_hash/d' "$work"/cluster/node*/quorate.toml
        client=("$PROGRAM" --endpoints "$endpoints")
    fi
    for config in "$work"/cluster/node*/quorate.toml; do
        "$PROGRAM" start --config "$config" 2>"${config%.toml}.log" &
        nodes+=($!)
    done
    "${client[@]}" cluster init >/dev/null
    "${client[@]}" bench "$2" --realistic --duration "${SECONDS_EACH}s" --output json |
        python3 -c 'import json, sys; print(json.load(sys.stdin)["throughput_per_second"])' >>"$work/$2-$1"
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
