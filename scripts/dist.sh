#!/usr/bin/env bash
# Builds the release program with profile-guided optimisation, and prints its path. It is built twice: first
# with counters, to be profiled on three nodes of this machine for two minutes, then with that profile. This takes
# about an hour on two cores.
#
#   scripts/dist.sh
#   scripts/dist.sh --untrained   without a profile: the program of `cargo build --release`
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}"; }

trained=yes
case ${1:-} in
"") ;;
--untrained) trained="" ;;
-h | --help)
    usage
    exit
    ;;
*)
    usage >&2
    exit 2
    ;;
esac

set_up >&2
cd "$QUORATE_ROOT"

if [[ -z $trained ]]; then
    echo "Building the release program." >&2
    cargo build --release --locked --quiet --bin quorate >&2
    echo "$CARGO_TARGET_DIR/release/quorate"
    exit
fi

host=$(rustc -vV | sed -n 's/^host: //p')
tools=$(rustc --print sysroot)/lib/rustlib/$host/bin
if [[ ! -x $tools/llvm-profdata ]]; then
    rustup component add llvm-tools >&2 ||
        die "llvm-profdata of this Rust is needed: install its component llvm-tools, or use --untrained"
    [[ -x $tools/llvm-profdata ]] || die "rustup has left no $tools/llvm-profdata; use --untrained"
fi

# With other flags than usual, in a folder of its own. The triple keeps them from build scripts.
build() { # FOLDER FLAG
    # Between flags stands a byte that no path has.
    CARGO_TARGET_DIR=$1 CARGO_ENCODED_RUSTFLAGS=$'--cfg\x1ftokio_unstable\x1f'$2 \
        cargo build --profile dist --target "$host" --locked --quiet --bin quorate >&2
}

counting=$CARGO_TARGET_DIR/counting counts=$CARGO_TARGET_DIR/counting/counts
echo "Building the program with counters (20 minutes, if it has changed)." >&2
build "$counting" "-Cprofile-generate=$counts"
program=$counting/$host/dist/quorate

nodes=() work=""
finish() {
    local node
    for node in ${nodes[@]+"${nodes[@]}"}; do
        kill -KILL "$node" 2>/dev/null || true
        wait "$node" 2>/dev/null || true
    done
    if [[ -n $work ]]; then rm -rf "$work"; fi
}
trap finish EXIT

is_open() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# A number after which the ports are free that the files of the local cluster name after 7000.
free_ports() {
    local base port
    for ((base = 11000; base < 31000; base += 1000)); do
        for port in 101 102 103 201 202 203; do
            if is_open $((base + port)); then continue 2; fi
        done
        echo "$base"
        return
    done
    die "there are no six free ports together between 11000 and 31000"
}

train() { # WORK…
    local words
    for words in "$@"; do
        # shellcheck disable=SC2086 # They are words.
        timeout --foreground 180 "$program" --endpoints "$endpoints" bench $words --duration 6s >"$work/out" 2>&1 || {
            tail -n 15 "$work/out" "$work"/node*.log >&2
            die "this failed: quorate bench $words"
        }
    done
}

# Plain reservations and reads on an open cluster, and then the gateway and the pool on a closed one.
watch_it_work() {
    local base node endpoints deadline
    work=$(mktemp -d)
    base=$(free_ports)
    for node in 1 2 3; do
        sed "s|127\.0\.0\.1:7|127.0.0.1:$((base / 1000))|; s|\"\./data|\"$work/data|" \
            "deploy/local/node$node.toml" >"$work/node$node.toml"
        "$program" start --config "$work/node$node.toml" </dev/null >"$work/node$node.log" 2>&1 &
        nodes+=($!)
    done
    endpoints=127.0.0.1:$((base + 101)),127.0.0.1:$((base + 102)),127.0.0.1:$((base + 103))
    deadline=$((SECONDS + 60))
    until "$program" --endpoints "${endpoints%%,*}" cluster init >"$work/out" 2>&1; do
        if ((SECONDS >= deadline)); then
            tail -n 5 "$work/out" "$work"/node*.log >&2
            die "the nodes with counters did not come up"
        fi
        sleep 0.5
    done
    train "batch --size 8192 --clients 2" "batch --size 1000 --clients 1 --realistic" "stream --clients 64 --window 16" \
        "unary --clients 64" "unary --clients 1" "read --clients 64" mixed \
        "batch --size 8192 --clients 2 --scopes 50000 --ttl 1s"
    QUORATE_TOKEN=$("$program" --endpoints "$endpoints" --output json auth init | sed -n 's/.*"token": *"\([^"]*\)".*/\1/p')
    export QUORATE_TOKEN
    train "gateway --clients 64" "gateway --clients 2" "gateway --size 500" \
        "gateway --clients 64 --reported-cost --label-cap --statements" "pool --clients 64" "pool --size 500"
    # They write what they have counted when they end.
    for node in "${nodes[@]}"; do kill -TERM "$node" 2>/dev/null || true; done
    for node in "${nodes[@]}"; do
        wait "$node" || {
            tail -n 5 "$work"/node*.log >&2
            die "a node with counters did not end as it should"
        }
    done
    nodes=()
}

seen=$counting/seen.profdata
if [[ ! -f $seen || $program -nt $seen || scripts/dist.sh -nt $seen ]]; then
    echo "Watching it at work for two minutes." >&2
    rm -rf "$counts"
    watch_it_work
    "$tools/llvm-profdata" merge --output "$seen.new" "$counts"/*.profraw
    mv "$seen.new" "$seen"
fi

# Cargo does not look into the file: another name is another build.
profile=$counting/seen-$(sha256sum "$seen" | cut -c1-16).profdata
cp "$seen" "$profile"
find "$counting" -maxdepth 1 -name 'seen-*.profdata' ! -path "$profile" -delete
echo "Building the program with what was seen (25 minutes, if that is new)." >&2
build "$CARGO_TARGET_DIR/trained" "-Cprofile-use=$profile"
echo "$CARGO_TARGET_DIR/trained/$host/dist/quorate"
