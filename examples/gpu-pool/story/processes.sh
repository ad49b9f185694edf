# shellcheck shell=bash
# Sourced by run.sh: the story with processes under `quorate run`.

submit() { # TEAM NAME GPUS CPUS [FLAG…]
    local command=(./submit.sh "pool/$1:concurrent_gpus=$3" "pool/$1:vcpus=$4" "${@:5}" --wait 1h -- ./train.sh "$2")
    echo "  $1\$ ${command[*]} &"
    QUORATE_TOKEN=$(<"$1.token") serve "$2" "${command[@]}"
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

tell "Vision wants 48 GPUs, 16 more than its guarantee. Only a preemptible job may borrow them."
show --exit 123 vision run pool/vision:concurrent_gpus=48 -- true
printed "a preemptible request would fit"
submit vision sweep 48 384 --preemptible
sweep=$!
job_says sweep "starts with"

tell "Speech reclaims its 16. The sweep gets a notice and saves a checkpoint, and speech starts."
submit speech asr 16 128
asr=$!
job_says sweep "preempted"
job_says sweep "saved step"
saved=$(<sweep.checkpoint)
job_says asr "starts with"

tell "The sweep waits in the queue, since serving never lends its last 8 GPUs."
wait_for "the sweep to queue" vision_waits
show ops queue list pool

tell "When speech is done, the sweep resumes from its checkpoint."
complete_job asr "$asr"
job_says sweep "resumes"
printed "from step $saved$"
complete_job sweep "$sweep"

tell "The GPUs are idle again, but 48 of them for 30 days would cost more than vision's budget."
show --exit 3 vision reserve pool/vision:concurrent_gpus=48 --preemptible --ttl 30d
printed "no room for [0-9]+ cost_usd"

hints+=("  export QUORATE_TOKEN=\$(cat vision.token)"
    "  ./submit.sh pool/vision:concurrent_gpus=48 --preemptible --wait 1h -- ./train.sh sweep")
