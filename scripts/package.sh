#!/usr/bin/env bash
# Makes the packages of a release and their SHA256SUMS, and prints their paths.
#
#   scripts/package.sh [--trained | --binary PROGRAM] [--out DIR] [KIND…]
#
#   tar, deb           the program, for this machine's architecture
#   wheel, npm, chart  the Python client, the TypeScript client, the Helm chart
#   --trained          build the program with profile-guided optimisation, by scripts/dist.sh
#   --binary PROGRAM   package this program instead of building the release one
#   --out DIR          where the packages go; by default `packages` in cargo's target directory
#
# Without a kind it makes all five.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

readonly CARGO_DEB_VERSION=3.8.0

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}"; }

kinds=() binary="" out=$CARGO_TARGET_DIR/packages
while (($# > 0)); do
    case $1 in
    tar | deb | wheel | npm | chart)
        kinds+=("$1")
        shift
        ;;
    --trained)
        binary=$("$QUORATE_ROOT/scripts/dist.sh")
        shift
        ;;
    --binary | --out)
        [[ -n ${2:-} ]] || die "$1 needs a path"
        if [[ $1 == --binary ]]; then binary=$(realpath -m -- "$2"); else out=$(realpath -m -- "$2"); fi
        shift 2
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
done
((${#kinds[@]} > 0)) || kinds=(tar deb wheel npm chart)

wants() { [[ " ${kinds[*]} " == *" $1 "* ]]; }

check_tools() {
    # Without it cargo-deb only warns, and makes a package that declares no dependencies.
    ! wants deb || command -v dpkg-shlibdeps >/dev/null ||
        die "dpkg-shlibdeps is missing; as root run: apt-get install dpkg-dev"
    ! wants wheel || python3 -c 'import ensurepip' || die "the wheel needs Python 3.11 with venv (Debian: python3-venv)"
    ! wants npm || command -v npm >/dev/null || die "the npm package needs Node.js 26 or later, with npm"
    PATH=$PATH:$QUORATE_TOOLS
    ! wants chart || command -v helm >/dev/null || scripts/tools.sh
}

# Those that it loads from outside the system's folders, or cannot find. ldd fails on a static program.
foreign_libraries() { # PROGRAM
    { env -u LD_LIBRARY_PATH -u LD_PRELOAD LC_ALL=C ldd "$1" 2>/dev/null || true; } |
        awk '/\/|not found/ && !/[ \t](\/usr)?\/lib(64)?\// { printf " %s", $1 }'
}

stage_program() {
    local foreign
    if [[ -z $binary ]]; then
        echo "Building the release program."
        build_release --quiet
        binary=$CARGO_TARGET_DIR/release/quorate
    fi
    [[ -f $binary && -x $binary ]] || die "$binary is not a program"
    foreign=$(foreign_libraries "$binary")
    [[ -z $foreign ]] || die "$binary needs libraries outside the system:$foreign; package a release build"
    [[ $("$binary" -V) == "quorate $version" ]] || die "$binary is not quorate $version, the version of this checkout"

    mkdir -p "$stage"/{bin,lib/systemd/system} \
        "$stage"/share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d,doc/quorate/docs}
    install --strip -m 755 "$binary" "$stage/bin/quorate"
    "$binary" completions bash >"$stage/share/bash-completion/completions/quorate"
    "$binary" completions zsh >"$stage/share/zsh/site-functions/_quorate"
    "$binary" completions fish >"$stage/share/fish/vendor_completions.d/quorate.fish"
    "$binary" man --dir "$stage/share/man/man1"
    gzip -9 --no-name "$stage"/share/man/man1/*.1
    install -m 644 LICENSE README.md CHANGELOG.md deploy/package/quorate.toml "$stage/share/doc/quorate"
    find docs -type f -exec install -D -m 644 {} "$stage/share/doc/quorate/{}" \;
    sed 's|=/usr/bin/|=/usr/local/bin/|' deploy/package/quorate.service >"$stage/lib/systemd/system/quorate.service"
}

make_tar() {
    local name
    name=quorate-$version-$(uname -m)-linux
    tar --create --gzip --file "$made/$name.tar.gz" --sort=name --owner=0 --group=0 --numeric-owner \
        --transform "s|^release|$name|" --directory "$work" release
}

make_deb() {
    local tools=${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}/tools/cargo-deb-$CARGO_DEB_VERSION
    if [[ ! -x $tools/bin/cargo-deb ]]; then
        echo "Building cargo-deb $CARGO_DEB_VERSION, once."
        # Optimising it would take longer than it ever runs.
        CARGO_BUILD_BUILD_DIR=$work/tools CARGO_TARGET_DIR=$work/tools CARGO_PROFILE_DEV_DEBUG=false \
            cargo install cargo-deb --version "$CARGO_DEB_VERSION" --locked --debug --quiet --root "$tools"
    fi
    CARGO_TARGET_DIR=$work "$tools/bin/cargo-deb" --no-build --no-strip --locked --output "$made/" >/dev/null
}

# A build in the checkout would pack stale generated files, and disturb tests that run there.
copy_client() { # FOLDER
    tar -c --exclude="clients/$1"/{node_modules,dist,build,src/gen,src/quorate/v1,src/quorate/rpc.py} "clients/$1" proto |
        tar -x -C "$work"
}

make_wheel() {
    copy_client python
    python3 -m venv "$work/venv"
    "$work/venv/bin/pip" wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$made" "$work/clients/python"
}

make_npm() {
    copy_client typescript
    (cd "$work/clients/typescript" && npm pack --prefer-offline --loglevel=error --pack-destination "$made" >/dev/null)
}

make_chart() { helm package deploy/helm/quorate --destination "$made" >/dev/null; }

cd "$QUORATE_ROOT"
version=$(sed -n '/^\[workspace\.package\]/,/^\[/ s/^version = "\(.*\)"/\1/p' Cargo.toml)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Named as [package.metadata.deb] expects it, and laid out like /usr/local.
stage=$work/release
made=$work/made
umask 022
mkdir -p "$out" "$made"

check_tools >&2
if wants tar || wants deb; then stage_program >&2; fi
for kind in "${kinds[@]}"; do
    "make_$kind" >&2
    (cd "$made" && sha256sum quorate*) >>"$work/SHA256SUMS"
    mv "$made"/* "$out"
done
mv "$work/SHA256SUMS" "$out"
while read -r _ file; do echo "$out/$file"; done <"$out/SHA256SUMS"
echo "$out/SHA256SUMS"
