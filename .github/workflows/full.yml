name: Full run

on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: rust:1.100-bookworm
      # Fault injection and Slurm need network namespaces and loop mounts.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # The rolling upgrades build earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: scripts/test.sh --full
