# shellcheck shell=bash
# Reads the settings that the controller and the hooks share; see docs/integrations/slurm.md#settings.

# shellcheck source=deploy/hooks/holds.sh
source "${BASH_SOURCE[0]%/*}/../hooks/holds.sh"

# configure_slurm DEFAULT-RESOURCES: leaves the resource that counts all GPUs, if any, in $gpu_resource.
configure_slurm() {
    local pair name resource mapped=" " word='[[:alnum:]_.+-]+'
    export GRES="" IGNORE_GRES="" GPU_SHARES=hold
    configure /etc/quorate/slurm.env "$1" '; map a device with GRES, as in GRES="gpu=gpus"'
    GRES=${GRES//[,[:space:]]/ } IGNORE_GRES=${IGNORE_GRES//[,[:space:]]/ } gpu_resource=""
    for resource in $RESOURCES; do
        [[ $resource != concurrent_gpus ]] || gpu_resource=$resource
    done
    for pair in $GRES; do
        [[ $pair =~ ^$word=[^=:]+$ ]] || die "GRES has \"$pair\": write NAME=RESOURCE, such as gpu=gpus"
        name=${pair%=*} resource=${pair#*=}
        [[ $mapped != *" $name "* ]] || die "GRES has \"$name\" twice"
        [[ $pair == gpu=concurrent_gpus || " $RESOURCES " != *" $resource "* ]] ||
            die "GRES has \"$pair\": RESOURCES counts $resource already"
        # shellcheck disable=SC2034
        [[ $name != gpu ]] || gpu_resource=$resource
        mapped+="$name "
    done
    for name in $IGNORE_GRES; do
        [[ $name =~ ^(gpu:)?$word$ ]] || die "IGNORE_GRES has \"$name\": write NAME or gpu:TYPE, such as nic or gpu:t4"
    done
    [[ $GPU_SHARES != ignore ]] || IGNORE_GRES+=" shard mps"
}
