#!/usr/bin/env bash
# Stands in for `quorate bench` in script.rs: reports the next of the throughputs in $RATES, and appends its
# arguments to $CALLS. A throughput may be followed by more JSON members.
set -euo pipefail
echo "$*" >>"$CALLS"
read -ra throughputs <<<"$RATES"
echo "{\"throughput_per_second\":${throughputs[$(wc -l <"$CALLS") - 1]}}"
