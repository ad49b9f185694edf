#!/usr/bin/env bash
# Installs Quorate in each supported way into a temporary directory, and runs the README's first session against
# `quorate dev` of the installed program.
#
#   scripts/test-install.sh [--binary PROGRAM] [STEP…]
#
#   tar, deb           unpack a package of scripts/package.sh
#   path               cargo install --path CHECKOUT --locked
#   git                cargo install --git file://CHECKOUT --locked; this installs the last commit
#   --binary PROGRAM   package this program instead of building the release one
#
# Without a step it runs all four. `path` makes a release build, `git` an unoptimised one.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

readonly WAIT_SECONDS=120 EMPTY_NODE_KB=48000

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}"; }

steps=() package_options=()
while (($# > 0)); do
    case $1 in
    tar | deb | path | git) steps+=("$1") ;;
    --binary)
        [[ -n ${2:-} ]] || die "$1 needs a path"
        package_options=(--binary "$(realpath -m -- "$2")")
        shift
        ;;
    -h | --help)
        usage
        exit
        ;;
    *)
        usage >&2
        exit 2
        ;;
    esac
    shift
done
((${#steps[@]} > 0)) || steps=(tar deb path git)

mapfile -t session < <(awk '
    /^<!-- first-session -->/ { marked = 1 }
    marked && /^```/ { if (inside++) exit; next }
    inside && NF' "$QUORATE_ROOT/README.md")
((${#session[@]} > 0)) || die "README.md has no fenced block after <!-- first-session -->"

work=$(mktemp -d) node=""
finish() {
    if [[ -n $node ]]; then
        kill -KILL "$node" 2>/dev/null || true
        wait "$node" 2>/dev/null || true
        tail -n 20 "$work/node.log" >&2
    fi
    rm -rf "$work"
}
trap finish EXIT
# Outside the checkout, where its .cargo/config.toml does not apply.
cd "$work"

# ---- The installed program

# Sets `program`, and `user`: the words that run a command as a new user who has installed into this prefix.
new_user() { # PREFIX
    program=$1/bin/quorate
    [[ -x $program ]] || die "nothing was installed as $program"
    user=(env -i "HOME=$(mktemp -d -p "$work")" "PATH=$1/bin:/usr/bin:/bin")
}

# Starts a node on a free port, and sets `address` from its output.
start_node() { # TEXT-BEFORE-THE-ADDRESS ARGUMENT…
    local deadline=$((SECONDS + WAIT_SECONDS))
    : >node.log
    # A file that was just copied is cached in large folios, which count as resident in full: up to 10 MB more.
    sync "$program" && dd "if=$program" iflag=nocache count=0 status=none
    "${user[@]}" quorate "${@:2}" --client-listen 127.0.0.1:0 </dev/null >>node.log 2>&1 &
    node=$!
    until [[ $(<node.log) =~ "$1"(127\.0\.0\.1:[0-9]+)[^0-9] ]]; do
        kill -0 "$node" 2>/dev/null || die "quorate $2 has ended"
        ((SECONDS < deadline)) || die "quorate $2 is not ready after $WAIT_SECONDS s"
        sleep 0.1
    done
    address=${BASH_REMATCH[1]}
    if [[ $step != git && -r /proc/$node/status ]]; then
        local resident
        resident=$(awk '$1 == "VmRSS:" { print $2 }' "/proc/$node/status")
        ((resident < EMPTY_NODE_KB)) || die "an empty node has $resident kB resident"
    fi
}

stop_node() {
    local deadline=$((SECONDS + WAIT_SECONDS))
    kill -TERM "$node"
    while kill -0 "$node" 2>/dev/null; do
        ((SECONDS < deadline)) || die "the node still runs $WAIT_SECONDS s after SIGTERM"
        sleep 0.1
    done
    wait "$node" || die "the node ended with exit code $? on SIGTERM"
    node=""
}

# Runs a line of shell. Its comment is the expectation: "PHRASE, PHRASE: exit code N", by default exit code 0.
expect() { # LINE
    local comment="" wanted=0 code=0 output phrases phrase
    if [[ $1 == *" # "* ]]; then comment=${1#* # }; fi
    if [[ $comment =~ ^(.*)exit\ code\ ([0-9]+)$ ]]; then
        comment=${BASH_REMATCH[1]%: } wanted=${BASH_REMATCH[2]}
    fi
    output=$("${user[@]}" "QUORATE_ENDPOINTS=$address" bash -c "$1" 2>&1 </dev/null) || code=$?
    printf '$ %s\n%s\n' "$1" "$output"
    ((code == wanted)) || die "exit code $code instead of $wanted"
    IFS=, read -ra phrases <<<"$comment"
    for phrase in "${phrases[@]}"; do
        [[ $output == *"${phrase# }"* ]] || die "the output lacks \"${phrase# }\""
    done
}

check_program() {
    local line
    # Link-time optimisation must keep the settings of src/allocator.rs.
    [[ $("${user[@]}" MALLOC_CONF=stats_print:true quorate --version 2>&1) == *"opt.dirty_decay_ms: 4000"* ]] ||
        die "the program lacks its allocator settings"
    start_node "ready at " dev
    for line in "${session[@]}"; do expect "$line"; done
    expect 'quorate quota get acme memory_gb --output json # "held":"16"'
    stop_node
}

# ---- Packages

make_packages() {
    [[ -d packages ]] || "$QUORATE_ROOT/scripts/package.sh" "${package_options[@]}" --out packages
}

check_package() { # PREFIX CONFIGURATION FILE…
    local file
    for file in share/man/man1/quorate{,-dev,-quota-set}.1.gz share/bash-completion/completions/quorate \
        share/fish/vendor_completions.d/quorate.fish lib/systemd/system/quorate.service \
        share/doc/quorate/docs/configuration.md "${@:3}"; do
        [[ -s $1/$file ]] || die "the package lacks $file"
    done
    new_user "$1"
    check_program
    start_node 'clients="' start --config "$2" --data-dir "$(mktemp -d -p "$work")" --peer-listen 127.0.0.1:0
    expect "quorate cluster init # formed"
    expect "quorate scope list"
    stop_node
}

step_tar() {
    make_packages
    mkdir -p tar
    tar -xzf packages/*.tar.gz --strip-components=1 -C tar
    check_package "$work/tar" tar/share/doc/quorate/quorate.toml \
        share/zsh/site-functions/_quorate share/doc/quorate/LICENSE
}

step_deb() {
    make_packages
    dpkg -x packages/*.deb deb
    [[ $(dpkg-deb --info packages/*.deb conffiles) == /etc/quorate/quorate.toml ]] ||
        die "the configuration is not a conffile"
    [[ $(dpkg-deb --field packages/*.deb Depends) == *libc6* ]] || die "the package declares no dependencies"
    check_package "$work/deb/usr" deb/etc/quorate/quorate.toml \
        share/zsh/vendor-completions/_quorate share/doc/quorate/copyright
}

# ---- cargo install

# Without the flags that env.sh adds, which users do not have. The build directory and the compiled RocksDB are
# shared; the target directory is not, so that the checkout's own release program stays in place.
cargo_install() { # PREFIX SOURCE…
    local cache=${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}
    set_up
    env -u RUSTFLAGS -u CARGO_ENCODED_RUSTFLAGS "CARGO_BUILD_BUILD_DIR=$cache" "CARGO_TARGET_DIR=$work/target" \
        cargo install "${@:2}" --locked --root "$1"
    [[ $(ls "$1/bin") == quorate ]] || die "cargo installed other programs than quorate: $(ls "$1/bin")"
    new_user "$1"
    check_program
}

step_path() { cargo_install "$work/path" --path "$QUORATE_ROOT"; }

# Without the flags of .cargo/config.toml every dependency is compiled again, so this build is unoptimised; the other
# steps check the release profile and its memory.
step_git() {
    # Cargo would take an earlier commit's build for fresh: its fingerprint has neither the files nor the revision.
    rm -rf "${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}"/unoptimised/.fingerprint/quorate-*
    cargo_install "$work/git" --git "file://$QUORATE_ROOT" --profile unoptimised
}

for step in "${steps[@]}"; do
    printf '\n== %s\n' "$step"
    "step_$step"
done
printf '\nInstalled, and ran the first session: %s\n' "${steps[*]}"
