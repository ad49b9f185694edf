#!/bin/bash
# Copied to /etc/libvirt/hooks/qemu.d; see docs/integrations/jobs.md. Under Debian's AppArmor profile, libvirtd can
# execute neither the hook nor `quorate` in /usr/local. It can execute bash, which is then unconfined.
exec /bin/bash /usr/local/lib/quorate/libvirt/qemu.sh "$@"
