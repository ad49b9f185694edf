#!/usr/bin/env bash
# The compiler wrapper of the quick profile. Cargo gives a crate's tests the crate's opt-level, although optimising them
# takes longer than running them.
case " $* " in
# Except the model, which runs long.
*" --crate-name ledger_model "*) ;;
*" opt-level=1 "*" --test "*) set -- "$@" -C opt-level=0 ;;
esac
exec "$@"
