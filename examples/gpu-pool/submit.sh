#!/usr/bin/env bash
# `quorate run` with the same arguments, which requeues a job that exits with 75 after saving its work.
set -uo pipefail

readonly EX_TEMPFAIL=75

# A job that is cancelled saves its work too, but is not requeued.
cancel() { # EXIT_CODE
    kill %% 2>/dev/null
    wait
    exit "$1"
}
trap 'cancel 130' INT
trap 'cancel 143' TERM

while true; do
    quorate run "$@" <&0 &
    wait $!
    code=$?
    ((code == EX_TEMPFAIL)) || exit "$code"
    echo "submit.sh: requeuing the job" >&2
done
