name: Gate
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-26.04
    # Each run installs the prerequisites and builds the workspace without a cache.
    timeout-minutes: 150
    container:
      # .ci/install needs Debian 12's ZooKeeper and JDK.
      image: rust:1.100-bookworm
      # The tests create network namespaces and mount file systems.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The checks of upgrades and of the API build earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: .ci/run
  macos:
    runs-on: macos-26
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 --profile minimal
      - run: cargo +1.100 build --locked --package quorate
      - run: xtask/scripts/smoke target/debug/quorate
