#!/bin/bash
# The EpilogSlurmctld that goes with the controller; see docs/integrations/slurm.md.
# If you already have an EpilogSlurmctld, end it with `exec` of this script's full path.
exec "${BASH_SOURCE[0]%/*}/controller.sh" --epilog
