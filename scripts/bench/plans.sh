#!/usr/bin/env bash
# Time and peak memory of diff, apply and export on a fresh one-node cluster. Linux only.
# Usage: scripts/bench/plans.sh PROGRAM [QUOTAS...]    (default: 20000 200000)
set -euo pipefail

program=${1:?usage: scripts/bench/plans.sh PROGRAM [QUOTAS...]}
shift
(($#)) || set -- 20000 200000
work=$(mktemp -d)
node=
trap '[[ -z $node ]] || kill "$node"; rm -rf "$work"' EXIT

# Runs a verb with its answer in a file, and prints one row.
measure() {
    python3 - "$quotas" "$1" "$node" "$work/answer" "$program" --endpoints "$address" --timeout 10m "${@:2}" <<'PYTHON'
import pathlib, resource, subprocess, sys, time
quotas, step, node, answer, *command = sys.argv[1:]
begin = time.monotonic()
with open(answer, "w") as out:
    done = subprocess.run(command, stdout=out, stderr=subprocess.PIPE, text=True)
if done.returncode not in (0, 5):
    sys.exit(done.stderr)
client = resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss // 1024
peak = int(pathlib.Path(f"/proc/{node}/status").read_text().split("VmHWM:")[1].split()[0]) // 1024
print(f"{quotas:>7} quotas  {step:<14} {time.monotonic() - begin:6.1f} s  client {client:4} MiB  node {peak:4} MiB")
PYTHON
}

for quotas in "$@"; do
    address=127.0.0.1:$(python3 -c 'import socket; s = socket.socket(); s.bind(("127.0.0.1", 0)); print(s.getsockname()[1])')
    "$program" dev --client-listen "$address" --data-dir "$work/data-$quotas" >"$work/log" 2>&1 &
    node=$!
    "$program" --endpoints "$address" --timeout 1m resource list >/dev/null
    awk -v tenants=$((quotas / 4)) 'BEGIN {
        split("vcpus memory_gb storage_gb instances", resources)
        print "scopes:\n- path: org"
        for (tenant = 0; tenant < tenants; tenant++) {
            print "- path: org/t" tenant "\n  quotas:"
            for (at = 1; at <= 4; at++) print "  - {resource: " resources[at] ", policy: {limit: 8}}"
        }
    }' >"$work/plan.yaml"
    measure "diff" diff -f "$work/plan.yaml"
    measure "diff as JSON" diff -f "$work/plan.yaml" --output json
    measure "apply" apply -f "$work/plan.yaml"
    measure "apply again" apply -f "$work/plan.yaml"
    measure "export" export org
    kill "$node"
    wait "$node" || true
    node=
done
