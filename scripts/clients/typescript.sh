#!/usr/bin/env bash
# Builds the npm package into clients/typescript/build, installs it in an empty project, and tests it there.
set -euo pipefail
# shellcheck source=scripts/env.sh
source "$(dirname "${BASH_SOURCE[0]}")/../env.sh"

readonly CLIENT=$QUORATE_ROOT/clients/typescript
PATH=$CLIENT/node_modules/.bin:$PATH

install_tools() {
    if ! cmp -s package-lock.json node_modules/installed; then
        echo "Installing for the TypeScript client: its npm packages"
        npm ci --ignore-scripts --loglevel=error >/dev/null || die "npm could not install $CLIENT/package-lock.json"
        cp package-lock.json node_modules/installed
    fi
}

lint() {
    prettier --log-level=warn --check src test examples ./*.js
    eslint --max-warnings=0 .
}

# From a copy without the tools and the generated files, as in a fresh checkout.
build_package() { # DIRECTORY
    rm -rf build
    mkdir build "$1"
    tar -c -C "$QUORATE_ROOT" --exclude=clients/typescript/{node_modules,dist,build,src/gen} clients/typescript proto |
        tar -x -C "$1"
    (cd "$1/clients/typescript" &&
        PATH=${PATH#*:} npm pack --prefer-offline --loglevel=error --pack-destination "$CLIENT/build" >/dev/null)
    rm -rf "$1"
}

code_of() { awk '/^```/ { code = /^```ts$/; next } code' "$1"; }

test_package() { # DIRECTORY
    # The lock file pins the indirect dependencies; npm drops the tools from it.
    cp -r .npmrc package-lock.json test examples "$1"
    cd "$1"
    echo '{"private": true, "type": "module"}' >package.json
    npm install --prefer-offline --ignore-scripts --loglevel=error "$CLIENT"/build/*.tgz >/dev/null
    code_of "$QUORATE_ROOT/docs/reference/typescript.md" >examples/guide.ts
    code_of node_modules/@quorate/client/README.md >examples/readme.ts
    # A type error in this file is a breaking change.
    cp "$QUORATE_ROOT/tests/compat/baseline/api.ts" examples/released.ts
    tsc --pretty --noEmit --strict --skipLibCheck --module nodenext --target es2022 --lib es2022,esnext.disposable \
        examples/*.ts
    # In one process: loading the package takes longer than most tests.
    node --test --test-isolation=none --test-reporter=spec --test-timeout=180000 test/*.test.js
}

[[ $# == 1 && $1 != -* ]] || die "usage: scripts/clients/typescript.sh PROGRAM"
QUORATE_BIN=$(type -P "$1") || die "$1 is not a program"
[[ $QUORATE_BIN == /* ]] || QUORATE_BIN=$PWD/$QUORATE_BIN
command -v npm >/dev/null || die "the TypeScript client needs Node.js 26 or later, with npm"

# Outside the checkout, so that no import can resolve to its node_modules.
project=$(mktemp -d)
trap 'wait; rm -rf "$project"' EXIT

cd "$CLIENT"
install_tools
buf generate
lint &
linter=$!
build_package "$project/source"
test_package "$project"
wait "$linter"
