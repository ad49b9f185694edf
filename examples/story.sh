# shellcheck shell=bash
# Sourced by each example's run.sh: a closed ledger in a temporary directory, and commands that show their output.
#
# The program is QUORATE_BIN, or else `quorate` on the PATH, or else a build of this checkout.

QUORATE_BIN=${QUORATE_BIN:-$(command -v quorate || true)}
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/env.sh"

readonly WAIT_SECONDS=300
services=()

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "$0"; }

tell() { printf '\n%s\n' "$*"; }

# Starts a process that logs to NAME.log, and that must live until the example ends.
serve() { # NAME COMMAND…
    : >"$1.log"
    # In its own process group, so that Ctrl-C leaves the order of stopping to clean_up.
    set -m
    "${@:2}" </dev/null >>"$1.log" 2>&1 &
    set +m
    services=("$!" "${services[@]}")
}

wait_for() { # DESCRIPTION COMMAND…
    local deadline=$((SECONDS + WAIT_SECONDS)) pid
    until "${@:2}" >/dev/null 2>&1; do
        for pid in "${services[@]}"; do kill -0 "$pid" 2>/dev/null || die "a service ended while waiting for $1"; done
        ((SECONDS < deadline)) || die "waited $WAIT_SECONDS seconds for $1"
        sleep 0.2
    done
}

clean_up() {
    local code=$? pid
    trap '' INT TERM
    if ((code != 0 && code < 128)); then tail -n 15 "$work"/*.log >&2 || true; fi
    # Newest first, so that clients can still settle their holds.
    for pid in $(jobs -p | sort -rn); do
        kill "$pid" 2>/dev/null || true
        wait "$pid" 2>/dev/null || true
    done
    rm -rf "$work"
}

token_in_answer() { grep -o 'qrt_[0-9a-f]*'; }

# Changes into `work`, puts `quorate` on the PATH, exports QUORATE_ENDPOINTS and writes admin.token.
start_ledger() {
    [[ -x $QUORATE_BIN ]] || (cd "$QUORATE_ROOT" && build_program)
    [[ -x $QUORATE_BIN ]] || die "$QUORATE_BIN is not a program"
    work=$(mktemp -d)
    trap clean_up EXIT
    cd "$work" || exit
    mkdir bin
    ln -s "$QUORATE_BIN" bin/quorate
    PATH=$work/bin:$PATH
    # The environment may be set up for a real cluster.
    local variable
    for variable in "${!QUORATE_@}"; do
        [[ $variable =~ ^QUORATE_(BIN|ROOT|TOOLS|ROCKSDB)$ ]] || unset "$variable"
    done
    export no_proxy=127.0.0.1${no_proxy:+,$no_proxy}
    serve ledger quorate dev --data-dir data --client-listen 127.0.0.1:0
    wait_for "the ledger" grep -q '^Dashboard: ' ledger.log
    QUORATE_ENDPOINTS=$(sed -n 's/^Quorate is ready at //p' ledger.log)
    export QUORATE_ENDPOINTS
    quorate auth init --output json | token_in_answer >admin.token
}

as() { QUORATE_TOKEN=$(<"$1.token") quorate "${@:2}"; } # KEY ARGUMENT…

create_key() { # KEY ROLE SCOPE
    as admin auth key create "$1" --role "$2" --scope "$3" --output json | token_in_answer >"$1.token"
    echo "  $1 has the role $2 on $3"
}

# Shows a command's output, and ends the example unless the command exits with CODE.
expect() { # CODE COMMAND…
    local code=0
    "${@:2}" 2>&1 | sed 's/^/    /' || code=$?
    ((code == $1)) || die "exit code $code instead of $1"
}

show() { # [--exit CODE] KEY ARGUMENT…
    local code=0
    if [[ $1 == --exit ]]; then code=$2 && shift 2; fi
    echo "  $1\$ quorate ${*:2}"
    expect "$code" as "$@"
}

# For --keep.
keep_running() { # [LINE…]
    tell "The example keeps running until Ctrl-C, which also removes its data."
    printf '%s\n' "Console: $(sed -n 's/^Dashboard: //p' ledger.log), with the token $(<admin.token)" \
        "In another terminal:" "  cd $work" \
        "  export PATH=$work/bin:\$PATH QUORATE_ENDPOINTS=$QUORATE_ENDPOINTS QUORATE_TOKEN=\$(cat admin.token)" "$@"
    trap 'exit 0' INT TERM
    wait -n "${services[@]}" || true
    die "a service has ended"
}
