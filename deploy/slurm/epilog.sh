#!/bin/bash
# The EpilogSlurmctld that goes with the controller; see docs/integrations/slurm.md.
exec "${BASH_SOURCE[0]%/*}/controller.sh" --epilog
