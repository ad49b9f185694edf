name: Set up
description: Adds the tools that the scripts expect to the Rust image.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - run: scripts/setup-container.sh
      shell: bash
