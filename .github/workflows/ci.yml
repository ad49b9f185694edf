name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.100-bookworm
      # An init reaps the orphans of killed processes. The tests of full disks need mount namespaces.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: actions/cache@v6
        with:
          key: quick-${{ hashFiles('Cargo.lock', 'Cargo.toml', 'scripts/rocksdb*.sh') }}
          path: |
            /usr/local/cargo/registry
            ~/.cache/quorate/target/rocksdb
            ~/.cache/quorate/target/debug
      - run: .ci/run
        env:
          # Keeps the cache small.
          CARGO_INCREMENTAL: 0
