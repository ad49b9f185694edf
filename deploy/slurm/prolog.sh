#!/bin/bash
# The PrologSlurmctld that goes with the controller; see docs/integrations/slurm.md. Slurm passes no arguments to a
# prolog.
exec "${BASH_SOURCE[0]%/*}/controller.sh" --prolog
