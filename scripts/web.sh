#!/usr/bin/env bash
# Builds, checks and tests the dashboard in web/. Run without arguments for help.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/env.sh"

readonly WEB=$QUORATE_ROOT/web

usage() {
    cat <<'HELP'
usage: scripts/web.sh COMMAND

  install                 install the npm packages
  build                   format the sources and rewrite web/dist, which the program embeds
  check                   prettier, eslint and tsc; fails if web/dist is not what the sources build
  test [--full] PROGRAM   a short test of each page in Chromium, against this quorate; --full runs all tests
  types PROGRAM           rewrite web/src/api/schema.ts from the OpenAPI document of this quorate
  screenshots PROGRAM     every page of the demo into web/build/screenshots, and docs/images/dashboard.png

Needs Node.js 26 or later. Installs the npm packages, and Debian's chromium-headless-shell if no
Chromium is on the PATH.

  CHROMIUM=PATH           the browser to use
  QUORATE_WEB_DIST=1      use the files in web/dist instead of those that PROGRAM embeds
  QUORATE_WEB_ONLY=REGEX  run only the tests whose names match; use it with --full
HELP
}

install_packages() {
    command -v npm >/dev/null || die "the dashboard's tools need Node.js 26 or later, with npm"
    cd "$WEB"
    PATH=$WEB/node_modules/.bin:$PATH
    if ! cmp -s package-lock.json node_modules/installed; then
        echo "Installing for the dashboard: its npm packages"
        npm ci --ignore-scripts --loglevel=error >/dev/null || die "npm could not install web/package-lock.json"
        cp package-lock.json node_modules/installed
    fi
}

install_chromium() {
    if [[ -n ${CHROMIUM:-} ]] || command -v chromium-headless-shell chromium >/dev/null; then return; fi
    local as_root=(env DEBIAN_FRONTEND=noninteractive)
    ((EUID == 0)) || as_root=(sudo -n "${as_root[@]}")
    if ! command -v apt-get >/dev/null || ! "${as_root[@]}" true 2>/dev/null; then
        die "the dashboard's tests need Chromium: put chromium on the PATH or set CHROMIUM, and run this again"
    fi
    echo "Installing for the tests: chromium-headless-shell"
    {
        "${as_root[@]}" apt-get update -qq &&
            "${as_root[@]}" apt-get install -qq --yes --no-install-recommends chromium-headless-shell fonts-inter
    } >/dev/null || die "apt-get could not install chromium-headless-shell: put chromium on the PATH, or set CHROMIUM"
}

use_program() { # PROGRAM
    [[ $# == 1 ]] || die "name one program to run; see --help"
    QUORATE_BIN=$(type -P "$1") || die "$1 is not a program"
    [[ $QUORATE_BIN == /* ]] || QUORATE_BIN=$PWD/$QUORATE_BIN
    install_chromium
    install_packages
}

take_screenshots() {
    node test/screenshots.ts build/screenshots
    mkdir -p "$QUORATE_ROOT/docs/images"
    cp build/screenshots/readme.png "$QUORATE_ROOT/docs/images/dashboard.png"
    echo "The screenshots are in web/build/screenshots"
}

case ${1:-} in
install) install_packages ;;
build)
    install_packages
    prettier --log-level=warn --write src test ./*.js
    node build.js
    ;;
check)
    install_packages
    node build.js --check
    prettier --log-level=warn --check src test ./*.js || die "run scripts/web.sh build to format the sources"
    tsc --project . && tsc --project test &
    types=$!
    status=0
    eslint --max-warnings=0 . || status=$?
    wait "$types" && exit "$status"
    ;;
test)
    shift
    if [[ ${1:-} == --full ]]; then
        export QUORATE_WEB_FULL=1
        shift
    fi
    use_program "$@"
    node --test --test-reporter=spec --test-name-pattern="${QUORATE_WEB_ONLY:-.}" test/suite.ts
    ;;
types)
    shift
    use_program "$@"
    node test/write-schema.ts
    ;;
screenshots)
    shift
    use_program "$@"
    take_screenshots
    ;;
-h | --help) usage ;;
*)
    usage >&2
    exit 2
    ;;
esac
