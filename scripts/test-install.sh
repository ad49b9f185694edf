#!/usr/bin/env bash
# Installs Quorate in each supported way into a temporary directory, and uses it there. An installed program runs the
# README's first session against its own `quorate dev`.
#
#   scripts/test-install.sh [--binary PROGRAM | --packages DIR] [STEP…]
#
#   tar, deb           unpack a package of scripts/package.sh, after verifying the checksums
#   wheel, npm         install a client, and get a grant and a denial from the program of the .tar.gz
#   sources            install both clients from an archive of the last commit, and the Python client also from a
#                      source distribution and a git URL
#   chart              install the chart on a kube-apiserver, and run its pods as processes of that program
#   examples           run both examples in a clone of the last commit, with that program on the PATH
#   path               cargo install --path CHECKOUT --locked
#   git                cargo install --git file://CHECKOUT --locked; this installs the last commit
#   --binary PROGRAM   package this program instead of building the release one
#   --packages DIR     test these packages instead of making them
#
# Without a step it runs them all. `path` makes a release build, `git` an unoptimised one.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

readonly WAIT_SECONDS=120 EMPTY_NODE_KB=48000

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}"; }

steps=() package_options=() packages=""
while (($# > 0)); do
    case $1 in
    tar | deb | wheel | npm | sources | chart | examples | path | git) steps+=("$1") ;;
    --binary)
        [[ -n ${2:-} ]] || die "$1 needs a path"
        package_options=(--binary "$(realpath -m -- "$2")")
        shift
        ;;
    --packages)
        [[ -f ${2:-}/SHA256SUMS ]] || die "$1 needs a folder with SHA256SUMS"
        packages=$(realpath -- "$2")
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
((${#steps[@]} > 0)) || steps=(tar deb wheel npm sources chart examples path git)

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

# Leaves the verified packages in packages/, and the archive, which most steps need, unpacked in tar/.
get_packages() {
    [[ ! -d packages ]] || return 0
    local kinds file
    if [[ -z $packages ]]; then
        packages=$work/made
        mapfile -t kinds < <(printf '%s\n' tar "${steps[@]}" | grep -vxE 'sources|examples|path|git' | sort -u)
        "$QUORATE_ROOT/scripts/package.sh" "${package_options[@]}" --out "$packages" "${kinds[@]}"
    fi
    (cd "$packages" && sha256sum --check --strict SHA256SUMS) || die "the packages do not match SHA256SUMS"
    mkdir packages tar
    while read -r _ file; do cp "$packages/$file" packages; done <"$packages/SHA256SUMS"
    tar -xzf packages/*.tar.gz --strip-components=1 -C tar
}

check_package() { # PREFIX CONFIGURATION FILE…
    local file
    for file in share/man/man1/quorate{,-dev,-quota-set}.1.gz share/bash-completion/completions/quorate \
        share/fish/vendor_completions.d/quorate.fish lib/systemd/system/quorate.service \
        share/doc/quorate/{CHANGELOG.md,docs/operations/configuration.md} "${@:3}"; do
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
    get_packages
    check_package "$work/tar" tar/share/doc/quorate/quorate.toml \
        share/zsh/site-functions/_quorate share/doc/quorate/LICENSE
}

step_deb() {
    get_packages
    dpkg -x packages/*.deb deb
    [[ $(dpkg-deb --info packages/*.deb conffiles) == /etc/quorate/quorate.toml ]] ||
        die "the configuration is not a conffile"
    [[ $(dpkg-deb --field packages/*.deb Depends) == *libc6* ]] || die "the package declares no dependencies"
    check_package "$work/deb/usr" deb/etc/quorate/quorate.toml \
        share/zsh/vendor-completions/_quorate share/doc/quorate/copyright
}

# The command reserves 16 of 20 twice.
check_client() { # COMMAND
    new_user "$work/tar"
    start_node "ready at " dev
    expect "quorate scope create acme && quorate quota set acme memory_gb 20"
    expect "$1 # granted, denied: short by 12"
    stop_node
}

step_wheel() {
    get_packages
    python3 -m venv wheel
    wheel/bin/pip install --quiet --disable-pip-version-check --only-binary :all: packages/*.whl
    cat >wheel/reserve.py <<'PYTHON'
import os

from quorate import Client, Denied, Line

line = Line("acme", "memory_gb", 16)
with Client(os.environ["QUORATE_ENDPOINTS"]) as client, client.hold(line):
    print("granted")
    try:
        client.reserve(line)
    except Denied as denial:
        print("denied: short by", denial.blocking[0].shortfall)
PYTHON
    check_client "wheel/bin/python wheel/reserve.py"
}

step_npm() {
    get_packages
    npm install --prefix npm --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error \
        "$work"/packages/quorate-client-*.tgz
    cat >npm/reserve.mjs <<'JAVASCRIPT'
import { Client } from "@quorate/client";

const client = new Client({ endpoints: [process.env.QUORATE_ENDPOINTS] });
const request = { lines: [{ scope: "acme", resource: "memory_gb", amount: "16" }] };
await client.ledger.reserve(request);
console.log("granted");
await client.ledger.reserve(request).catch((denial) => console.log("denied: short by", denial.blocking[0].shortfall));
client.close();
JAVASCRIPT
    # The new user's PATH may lack Node.js.
    check_client "$(printf %q "$(node --print process.execPath)") npm/reserve.mjs"
}

# The clients generate their code from proto/, which is outside their folders.
step_sources() {
    local source pip=(sources/venv/bin/pip --quiet --disable-pip-version-check)
    mkdir -p sources/archive
    git -C "$QUORATE_ROOT" archive HEAD | tar -x -C sources/archive
    python3 -m venv sources/venv
    "${pip[@]}" install build
    sources/venv/bin/python -m build --sdist --outdir sources sources/archive/clients/python >/dev/null
    for source in ./sources/archive/clients/python sources/quorate-*.tar.gz \
        "git+file://$QUORATE_ROOT#subdirectory=clients/python"; do
        "${pip[@]}" install "$source"
        sources/venv/bin/python -c 'from quorate import rpc; print(rpc.Ledger.Reserve.path)'
        "${pip[@]}" uninstall --yes quorate
    done

    (cd sources/archive/clients/typescript && npm pack --prefer-offline --loglevel=error >/dev/null)
    npm install --prefix sources --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error \
        "$work"/sources/archive/clients/typescript/*.tgz
    (cd sources && node --input-type=module --eval 'import { Client } from "@quorate/client"; console.log(Client.name)')
}

step_chart() {
    get_packages
    QUORATE_CHART=$(echo "$work"/packages/quorate-[0-9]*.tgz) "$QUORATE_ROOT/scripts/test-integrations.sh" \
        --full tar/bin/quorate tests/integrations/test_packaging.py -k packaged_chart
}

step_examples() {
    get_packages
    git clone --quiet "$QUORATE_ROOT" clone
    local installed=(env -u QUORATE_BIN "PATH=$work/tar/bin:$PATH")
    "${installed[@]}" clone/examples/llm-gateway/run.sh
    "${installed[@]}" clone/examples/gpu-pool/run.sh
    "${installed[@]}" clone/examples/gpu-pool/run.sh --kubernetes
    [[ -z $(git -C clone status --porcelain --ignored) ]] || die "the examples wrote into their checkout"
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
    rm -rf "${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}"/unoptimised/build/quorate{,-*}
    cargo_install "$work/git" --git "file://$QUORATE_ROOT" --profile unoptimised
}

for step in "${steps[@]}"; do
    printf '\n== %s\n' "$step"
    "step_$step"
done
printf '\nInstalled and used: %s\n' "${steps[*]}"
