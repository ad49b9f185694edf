# shellcheck shell=bash
# Sourced by each example's run.sh: a closed ledger in a temporary directory, and commands that show their output.
#
# The program is QUORATE_BIN, or else `quorate` on the PATH, or else a build of this checkout.

QUORATE_BIN=${QUORATE_BIN:-$(command -v quorate || true)}
given_program=$QUORATE_BIN
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/../scripts/env.sh"

SCRIPT=$(realpath "$0")
readonly SCRIPT WAIT_SECONDS=300
# Longer than the grace that `quorate run` gives its command.
stop_seconds=15
# Their names, by process id.
services=()

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "$SCRIPT"; }

tell() { printf '\n%s\n' "$*"; }

# Starts a program that logs to NAME.log, and that must live until the example ends or calls `finish`. $! is its id.
serve() { # NAME PROGRAM ARGUMENT…
    : >"$1.log"
    # In its own process group, so that Ctrl-C leaves the order of stopping to clean_up.
    set -m
    "${@:2}" </dev/null >>"$1.log" 2>&1 &
    set +m
    services[$!]=$1
}

has_ended() { ! kill -0 "$1" 2>/dev/null; }

check_services() {
    local pid
    for pid in "${!services[@]}"; do
        if has_ended "$pid"; then die "${services[pid]} has ended"; fi
    done
}

wait_for() { # DESCRIPTION COMMAND…
    local deadline=$((SECONDS + WAIT_SECONDS))
    until "${@:2}" >/dev/null 2>&1; do
        check_services
        ((SECONDS < deadline)) || die "waited $WAIT_SECONDS seconds for $1"
        sleep 0.2
    done
}

# Waits for a service to end by itself, which it must do with exit code 0.
finish() { # PID
    local name=${services[$1]}
    unset "services[$1]"
    wait_for "the end of $name" has_ended "$1"
    wait "$1" || die "$name ended with exit code $?"
}

stop() { # PID
    local deadline=$((SECONDS + stop_seconds))
    kill "$1"
    until has_ended "$1" || ((SECONDS >= deadline)); do sleep 0.1; done
    kill -KILL -- "-$1" "$1"
    wait "$1"
    unset "services[$1]"
} 2>/dev/null

clean_up() {
    local code=$? pid newest_first=()
    trap '' HUP INT PIPE TERM
    set +e
    if ((code != 0 && code < 128)); then tail -n 15 "$work"/*.log >&2; fi
    # Clients can still settle their holds if they stop before the ledger. `jobs` lists in the order of starting.
    for pid in $(jobs -rp); do newest_first=("$pid" "${newest_first[@]}"); done
    for pid in "${newest_first[@]}"; do stop "$pid"; done
    # A service that crashed may have left children.
    for pid in "${!services[@]}"; do stop "$pid"; done
    rm -rf "$work"
}

token_in_answer() { grep -o 'qrt_[0-9a-f]*'; }

# Changes into `work`, puts `quorate` on the PATH, exports QUORATE_ENDPOINTS and writes admin.token.
start_ledger() {
    if [[ -z $given_program ]]; then
        # shellcheck disable=SC2119
        (cd "$QUORATE_ROOT" && build_program) || die "could not build quorate: install it, or name it in QUORATE_BIN"
    fi
    [[ -f $QUORATE_BIN && -x $QUORATE_BIN ]] || die "$QUORATE_BIN is not a program"
    work=$(mktemp -d)
    [[ $work == /* ]] || work=$PWD/$work
    trap clean_up EXIT
    # With a trap, bash lets the command in the foreground end first.
    trap 'exit 129' HUP
    trap 'exit 130' INT
    trap 'exit 141' PIPE
    trap 'exit 143' TERM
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
    "${@:2}" 2>&1 | tee "$work/printed" | sed 's/^/    /' || code=$?
    ((code == $1)) || die "exit code $code instead of $1"
}

# Ends the example unless the last command of `expect` or `show` printed this.
printed() { grep -Eq -- "$1" "$work/printed" || die "the output lacks: $1"; } # PATTERN

show() { # [--exit CODE] KEY ARGUMENT…
    local code=0
    if [[ $1 == --exit ]]; then code=$2 && shift 2; fi
    echo "  $1\$ quorate ${*:2}"
    expect "$code" as "$@"
}

# For --keep.
keep_running() { # [LINE…]
    trap 'exit 0' INT TERM
    tell "The example keeps running until Ctrl-C, which also removes its data."
    printf '%s\n' "Console: $(sed -n 's/^Dashboard: //p' ledger.log), with the token $(<admin.token)" \
        "In another terminal:" "  cd $work" \
        "  export PATH=$work/bin:\$PATH QUORATE_ENDPOINTS=$QUORATE_ENDPOINTS QUORATE_TOKEN=\$(cat admin.token)" "$@"
    while sleep 1; do check_services; done
}
