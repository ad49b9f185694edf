# shellcheck shell=bash
# Sourced by run.sh: the story with processes under `quorate run`.

submit() { # TEAM/RESEARCHER NAME H100S [FLAG…]
    local team=${1%/*} command=(./submit.sh "pool/$1:"{h100,concurrent}"_gpus=$3" "${@:4}" --wait 1h -- ./train.sh "$2")
    echo "  $team\$ ${command[*]} &"
    QUORATE_TOKEN=$(<"$team.token") serve "$2" "${command[@]}"
}

job_says() { # NAME PATTERN
    wait_for "$1 to say: $2" grep -E "$2" "$1.log"
    expect 0 grep -E "$2" "$1.log"
}

complete_job() { # NAME PID
    touch "$1.stop"
    finish "$2"
    job_says "$1" "is done"
}

vision_waits() { [[ $(as ops queue list pool) == *pool/vision* ]]; }

cp "$HERE"/{submit,train}.sh .
for team in vision speech; do create_key $team consumer pool/$team; done

tell "Ada wants 24 H100s, 8 more than vision's guarantee. Only a preemptible job may borrow them."
show --exit 123 vision run pool/vision/ada:{h100,concurrent}_gpus=24 -- true
printed "to borrow: add --preemptible"
submit vision/ada sweep 24 --preemptible
sweep=$!
job_says sweep "starts with"

tell "A100s are idle, but each researcher may have only 32 GPUs."
show --exit 3 vision reserve pool/vision/ada:{a100,concurrent}_gpus=16
printed "denied: pool/vision/ada +concurrent_gpus .* requested 16"

tell "Kim reclaims speech's 8 H100s. The sweep gets a notice and saves a checkpoint, and Kim's job starts."
submit speech/kim asr 8
asr=$!
job_says sweep "preempted"
job_says sweep "saved step"
saved=$(<sweep.checkpoint)
job_says asr "starts with"

tell "The sweep waits in the queue, since serving never lends its last 4 H100s."
wait_for "the sweep to queue" vision_waits
show ops queue list pool

tell "When Kim is done, the sweep resumes from its checkpoint."
complete_job asr "$asr"
job_says sweep "resumes"
printed "from step $saved$"
complete_job sweep "$sweep"

tell "The GPUs are idle again, but 24 of them for 40 days would exceed vision's budget of GPU hours."
show --exit 3 vision reserve pool/vision/ada:{h100,concurrent}_gpus=24 --preemptible --ttl 40d
printed "denied: .* gpu_hours .* short by"

hints+=("  export QUORATE_TOKEN=\$(cat vision.token)"
    "  ./submit.sh pool/vision/ada:{h100,concurrent}_gpus=24 --preemptible --wait 1h -- ./train.sh sweep")
