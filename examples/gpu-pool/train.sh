#!/usr/bin/env bash
# A stand-in for training, which counts steps until the file NAME.stop appears.
# At SIGTERM, the notice of `quorate run`, it ends its step, saves NAME.checkpoint, and asks submit.sh to requeue it.
set -euo pipefail

readonly EX_TEMPFAIL=75
name=${1:?usage: train.sh NAME} step=0 notice=""
trap 'notice=yes' TERM

if [[ -f $name.checkpoint ]]; then
    step=$(<"$name.checkpoint")
    echo "$name resumes from step $step"
else
    echo "$name starts with ${QUORATE_LINES:-no hold}"
fi

until [[ -f $name.stop ]]; do
    # When `quorate run` stops a job, its children get SIGTERM too.
    sleep 0.1 || true
    step=$((step + 1))
    if [[ -n $notice ]]; then
        # Renamed, so that a kill cannot leave half a checkpoint.
        echo "$step" >"$name.checkpoint.new"
        mv "$name.checkpoint.new" "$name.checkpoint"
        echo "$name saved step $step"
        exit "$EX_TEMPFAIL"
    fi
done
rm -f "$name.checkpoint" "$name.stop"
echo "$name is done after step $step"
