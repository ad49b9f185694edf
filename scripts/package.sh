#!/usr/bin/env bash
# Makes a .tar.gz and a .deb for this machine's architecture, and prints their paths.
#
#   scripts/package.sh [--binary PROGRAM] [--out DIR]
#
#   --binary PROGRAM   package this program instead of building the release one: --binary "$(scripts/dist.sh)"
#   --out DIR          where the packages go; by default `packages` in cargo's target directory
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

readonly CARGO_DEB_VERSION=3.8.0

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}"; }

binary="" out=$CARGO_TARGET_DIR/packages
while (($# > 0)); do
    case $1 in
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

# Without it cargo-deb only warns, and makes a package that declares no dependencies.
command -v dpkg-shlibdeps >/dev/null || die "dpkg-shlibdeps is missing; as root run: apt-get install dpkg-dev"
cd "$QUORATE_ROOT"

if [[ -z $binary ]]; then
    set_up >&2
    echo "Building the release program." >&2
    cargo build --release --locked --quiet --bin quorate >&2
    binary=$CARGO_TARGET_DIR/release/quorate
fi
[[ -f $binary && -x $binary ]] || die "$binary is not a program"
version=$(sed -n '/^\[workspace\.package\]/,/^\[/ s/^version = "\(.*\)"/\1/p' Cargo.toml)
[[ $("$binary" --version) == "quorate $version" ]] || die "$binary is not quorate $version, the version of this checkout"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Named as [package.metadata.deb] expects it, and laid out like /usr/local.
stage=$work/release

tools=${CARGO_BUILD_BUILD_DIR:-$CARGO_TARGET_DIR}/tools/cargo-deb-$CARGO_DEB_VERSION
if [[ ! -x $tools/bin/cargo-deb ]]; then
    echo "Building cargo-deb $CARGO_DEB_VERSION, once." >&2
    # Optimising it would take longer than it ever runs.
    CARGO_BUILD_BUILD_DIR=$work/tools CARGO_TARGET_DIR=$work/tools CARGO_PROFILE_DEV_DEBUG=false \
        cargo install cargo-deb --version "$CARGO_DEB_VERSION" --locked --debug --quiet --root "$tools" >&2
fi

umask 022
mkdir -p "$out" "$stage"/{bin,lib/systemd/system} \
    "$stage"/share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d,doc/quorate/docs}
install --strip -m 755 "$binary" "$stage/bin/quorate"
"$binary" completions bash >"$stage/share/bash-completion/completions/quorate"
"$binary" completions zsh >"$stage/share/zsh/site-functions/_quorate"
"$binary" completions fish >"$stage/share/fish/vendor_completions.d/quorate.fish"
"$binary" man --dir "$stage/share/man/man1"
gzip -9 --no-name "$stage"/share/man/man1/*.1
install -m 644 LICENSE README.md deploy/package/quorate.toml "$stage/share/doc/quorate"
install -m 644 docs/*.md "$stage/share/doc/quorate/docs"
sed 's|=/usr/bin/|=/usr/local/bin/|' deploy/package/quorate.service >"$stage/lib/systemd/system/quorate.service"

name=quorate-$version-$(uname -m)-linux
tar --create --gzip --file "$work/$name.tar.gz" --sort=name --owner=0 --group=0 --numeric-owner \
    --transform "s|^release|$name|" --directory "$work" release
deb=$(CARGO_TARGET_DIR=$work "$tools/bin/cargo-deb" --no-build --no-strip --locked)

mv "$work/$name.tar.gz" "$deb" "$out"
printf '%s\n' "$out/$name.tar.gz" "$out/${deb##*/}"
