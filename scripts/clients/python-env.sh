# shellcheck shell=bash
# Sourced after env.sh. Changes into clients/python, and keeps its pinned environments in the target directory.
# The package `quorate` is never cached, since it changes with the checkout.

cd "$QUORATE_ROOT/clients/python" || exit
export PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1
# The first import of a module caches its bytecode. Compiling all of LiteLLM beforehand would take longer.
unset PYTHONDONTWRITEBYTECODE

# Prints the folder of an environment with exactly these packages, and installs it if it is new.
environment() { # NAME REQUIREMENTS_FILE [REQUIREMENT…]
    local folder
    folder=$CARGO_TARGET_DIR/clients/python/$1-$({ python3 -V && cat "$2" && echo "${@:3}"; } | sha256sum | cut -c 1-16)
    mkdir -p "${folder%/*}"
    (
        if command -v flock >/dev/null; then flock 9; fi
        [[ ! -f $folder/installed ]] || exit 0
        echo "Installing $folder"
        python3 -m venv --clear "$folder" || die "this needs Python 3.11 with venv (Debian: python3-venv)"
        "$folder/bin/pip" install --only-binary :all: --no-compile --requirement "${@:2}" && touch "$folder/installed"
    ) 9>"$folder.lock" >&2 && echo "$folder"
}

tools=$(environment tools requirements.txt)/bin

# Builds DIRECTORY/dist/*.whl from a copy of the sources, laid out like a source distribution.
build_client() { # DIRECTORY
    local output
    mkdir "$1"
    tar -c -C "$QUORATE_ROOT/clients/python" --exclude={__pycache__,src/quorate/v1,src/quorate/rpc.py} \
        LICENSE README.md pyproject.toml generate.py examples src -C "$QUORATE_ROOT" proto | tar -x -C "$1"
    output=$(cd "$1" && "$tools/hatchling" build --target wheel 2>&1) || die "$output"
}
