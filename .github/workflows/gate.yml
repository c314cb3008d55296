name: Gate
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-24.04
    # Each run installs the prerequisites and builds the workspace without a cache.
    timeout-minutes: 150
    container:
      image: rust:1.100-bookworm
      # The tests create network namespaces and mount file systems.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          # The checks of upgrades and of the API build earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: .ci/run
  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.100 --profile minimal
      - run: cargo +1.100 build --locked --package quorate
      - run: xtask/scripts/smoke target/debug/quorate
