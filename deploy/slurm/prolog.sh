#!/bin/bash
# The PrologSlurmctld that goes with the controller; see docs/integrations/slurm.md.
# If you already have a PrologSlurmctld, end it with `exec` of this script's full path.
exec "${BASH_SOURCE[0]%/*}/controller.sh" --prolog
