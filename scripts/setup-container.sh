#!/usr/bin/env bash
# Prepares the Rust image in which GitHub Actions run the other scripts, as root.
set -euo pipefail

# The runner's user owns the folder, and git refuses another user's repository.
git config --global --add safe.directory "${GITHUB_WORKSPACE:?this script is for GitHub Actions}"
rustup component add clippy rustfmt
apt-get update -qq
apt-get install --yes -qq --no-install-recommends python3-venv
