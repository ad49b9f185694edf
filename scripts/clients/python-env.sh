# shellcheck shell=bash
# Sourced after env.sh. Changes into clients/python, and installs its pinned tools and the LiteLLM proxy, once.
# The package `quorate` is never cached, since it changes with the checkout.

cd "$QUORATE_ROOT/clients/python" || exit
read -ra lowest < <(grep '^dependencies' pyproject.toml | grep -o '[a-z-]*>=[0-9.]*' | tr '>' = | xargs)
# Another checkout may have other requirements.
cache=$CARGO_TARGET_DIR/clients/python-$({ python3 -V && echo "${lowest[@]}" && cat requirements.txt; } | sha256sum | cut -c 1-16)
tools=$cache/tools/bin
export LITELLM_VENV
LITELLM_VENV=$cache/litellm-$(sha256sum <requirements-litellm.txt | cut -c 1-16)
offline=(--no-index --find-links "$cache/wheels")
export PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1

mkdir -p "$cache"
(
    if command -v flock >/dev/null; then flock 9; fi
    if [[ ! -f $cache/installed ]]; then
        echo "Installing the tools of the Python client"
        python3 -m venv --clear "$cache/tools" || die "this needs Python 3.11 with venv (Debian: python3-venv)"
        "$tools/pip" download --only-binary :all: --dest "$cache/wheels" --requirement requirements.txt
        "$tools/pip" download --only-binary :all: --dest "$cache/wheels" "${lowest[@]}"
        "$tools/pip" install "${offline[@]}" --requirement requirements.txt
        touch "$cache/installed"
    fi
    if [[ ! -f $LITELLM_VENV/installed ]]; then
        echo "Installing the LiteLLM proxy in $LITELLM_VENV"
        python3 -m venv --clear --without-pip "$LITELLM_VENV"
        "$tools/pip" --python "$LITELLM_VENV/bin/python" install --only-binary :all: --no-compile \
            --constraint requirements.txt --requirement requirements-litellm.txt
        touch "$LITELLM_VENV/installed"
    fi
) 9>"$cache/lock"

# Builds from a copy of the sources, as a user without the checkout would. A build writes beside its sources.
install_client() { # NEW_DIRECTORY PYTHON PIP_ARGUMENT…
    mkdir "$1"
    tar -c -C "$QUORATE_ROOT/clients/python" --exclude=./{dist,src/quorate/v1,src/quorate/rpc.py} . | tar -x -C "$1"
    "$tools/pip" --python "$2" install "${offline[@]}" --no-compile "$1" "${@:3}"
}
