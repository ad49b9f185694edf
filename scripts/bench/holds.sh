#!/usr/bin/env bash
# Lookups of holds among 200,000 and among 2,000,000, on two one-node clusters that are asked in turn.
# Usage: scripts/bench/holds.sh PROGRAM
set -euo pipefail

program=${1:?usage: scripts/bench/holds.sh PROGRAM}
work=$(mktemp -d)
nodes=() targets=()
trap 'kill "${nodes[@]}" && wait; rm -rf "$work"' EXIT

for batches in 40 400; do
    address=127.0.0.1:$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
    "$program" dev --client-listen "$address" --data-dir "$work/data-$batches" >"$work/log" 2>&1 &
    nodes+=($!)
    export QUORATE_ENDPOINTS=$address
    "$program" --timeout 1m resource list >/dev/null
    "$program" bench batch --realistic --size 5000 --count "$batches" >/dev/null
    line=$("$program" hold list --limit 1 --output json 2>/dev/null |
        python3 -c 'import json, sys; print("{scope}:{resource}".format(**json.load(sys.stdin)["holds"][0]["lines"][0]))')
    "$program" reserve "$line=1" --job wanted --consumer wanted --key wanted >/dev/null
    targets+=("$address" "$line")
done

python3 - "$program" "${targets[@]}" <<'PYTHON'
import statistics, subprocess, sys, time
program, *targets = sys.argv[1:]
lookups = {
    # Meanwhile the node catches up with indexing.
    "by job, at once": ("hold list --job wanted", 0),
    "by job": ("hold list --job wanted", 0),
    "by consumer": ("hold list --consumer wanted", 0),
    "by key": ("hold get --hold-key wanted", 0),
    "largest holders": ("reserve {}=1e16 --check --largest-holders 10", 3),
}
for name, (words, code) in lookups.items():
    times = [[], []]
    for _ in range(101):
        for taken, address, line in zip(times, targets[::2], targets[1::2]):
            begin = time.monotonic()
            done = subprocess.run([program, "--endpoints", address, *words.format(line).split()], capture_output=True)
            taken.append(1000 * (time.monotonic() - begin))
            if done.returncode != code:
                sys.exit(done.stderr.decode())
    few, many = map(statistics.median, times)
    print(f"{name:<16} {few:7.1f} ms {many:7.1f} ms {many / few:5.2f}x")
PYTHON
