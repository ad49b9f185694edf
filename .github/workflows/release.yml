name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/ci.yml

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      # The packages need at least this image's glibc.
      image: rust:1.100-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: scripts/release.sh "$GITHUB_REF_NAME"
      - uses: ./.github/actions/setup
      - run: scripts/package.sh --trained --out packages
      - run: scripts/test-install.sh --packages packages tar deb wheel npm chart
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: packages
          if-no-files-found: error

  # A job of its own, so that no dependency's code runs with the permission to write.
  draft:
    needs: [gate, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: packages
      - run: scripts/release.sh "$GITHUB_REF_NAME" packages
        env:
          GH_TOKEN: ${{ github.token }}
