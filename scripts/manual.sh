#!/usr/bin/env bash
# Makes the manual's site and its generated pages. PROGRAM is a build of quorate.
#
#   scripts/manual.sh serve              serves the site at http://localhost:8000/; run it again after an edit
#   scripts/manual.sh build              builds the site in the target directory, for any web server
#   scripts/manual.sh generate PROGRAM   writes the references of the verbs, the HTTP routes and the error reasons
#   scripts/manual.sh check PROGRAM      fails if those are out of date, or if the site builds with a warning
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

usage() { sed -n '2,/^set /{/^set /d;s/^# \{0,1\}//;p;}' "${BASH_SOURCE[0]}"; }

python() {
    "$QUORATE_ROOT/scripts/tools.sh" --python >&2 && "$QUORATE_TOOLS/python" -B -X utf8 "$@"
}

readonly STAGE=$CARGO_TARGET_DIR/manual

zensical() {
    rm -rf "$STAGE"
    python "$QUORATE_ROOT/scripts/manual/stage.py" "$STAGE"
    python -m zensical "$@" --config-file "$STAGE/zensical.toml"
}

build() {
    zensical build --strict
    echo "The site is in $STAGE/site"
}

page() { # generate|check PAGE GENERATOR [ARGUMENT]
    local text
    text=$(python "$QUORATE_ROOT/scripts/manual/$3" "${@:4}")
    if [[ $1 == generate ]]; then
        printf '%s\n' "$text" >"$QUORATE_ROOT/$2"
    else
        diff -u "$QUORATE_ROOT/$2" - <<<"$text" || die "$2 is out of date: run scripts/manual.sh generate PROGRAM"
    fi
}

case ${1:-}:$# in
serve:1) zensical serve ;;
build:1) build ;;
generate:2 | check:2)
    [[ -f $2 && -x $2 ]] || die "$2 is not a program"
    page "$1" docs/reference/verbs.md verbs.py "$(realpath "$2")"
    page "$1" docs/reference/routes.md routes.py "$(realpath "$2")"
    page "$1" docs/reference/errors.md reasons.py
    if [[ $1 == check ]]; then build; fi
    ;;
-h:1 | --help:1) usage ;;
*)
    usage >&2
    exit 2
    ;;
esac
