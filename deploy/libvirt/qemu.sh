#!/bin/bash
# A libvirt hook that counts running QEMU guests against quotas; see docs/integrations/jobs.md.
#
#   qemu.sh GUEST OPERATION SUB-OPERATION EXTRA < DOMAIN-XML
set -euo pipefail
export PATH=/usr/local/bin:/usr/bin:/bin
# For `migrate` and `restore`, libvirt takes any output for a new domain XML.
exec >&2

if (($# < 3)); then
    echo "usage: $0 GUEST OPERATION SUB-OPERATION - < DOMAIN-XML"
    exit 2
fi
guest=$1 operation=$2
xml=$(cat)
case $operation in
prepare | release) ;;
# The guest runs already, and libvirt kills it if `reconnect` fails.
reconnect | attach | migrate) trap 'exit 0' EXIT ;;
*) exit 0 ;;
esac

here=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
# shellcheck source=deploy/hooks/holds.sh
source "$here/../hooks/holds.sh"
HOST=$HOSTNAME STATE_DIR=/run/quorate-libvirt
configure /etc/quorate/libvirt.env "instances vcpus memory_gb"

domain=$(python3 -I -X utf8 "$here/domain.py" <<<"$xml")
read -r uuid vcpus memory below <<<"$domain"
# The name includes the host, so that the source of a migration does not release the destination's hold.
job=libvirt/$HOST/$uuid
incoming=$STATE_DIR/$uuid

count() {
    allocate "$1" "$job" "$guest" "$SCOPE${below:+/$below}" instances=1 "vcpus=$vcpus" "memory_gb=$memory"
}

case $operation in
migrate)
    # The `prepare` that follows looks like that of any start.
    mkdir -p "$STATE_DIR"
    touch "$incoming"
    ;;
prepare)
    mode=strict
    if [[ -e $incoming ]]; then
        # An old mark is from a migration that was called off.
        if [[ -n $(find "$incoming" -mmin -1) ]]; then
            # A full quota or an outage must not keep a host from being evacuated.
            mode=force FAIL=open
        fi
        rm "$incoming"
    fi
    count "$mode"
    ;;
reconnect | attach)
    find_holds "$job"
    ((${#holds[@]} > 0)) || count force
    ;;
release)
    rm -f "$incoming"
    # libvirt logs only failures, so fail in an outage.
    FAIL=closed
    release "$job"
    ;;
esac
