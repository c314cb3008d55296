name: Nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  full-tier:
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6]
    runs-on: ubuntu-26.04
    timeout-minutes: 300
    container:
      image: rust:1.100-bookworm
      # The tests create network namespaces and mount file systems.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The checks of upgrades and of the API build earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: .ci/run --full --keep-going --part ${{ matrix.part }}/6
  new-seeds:
    runs-on: ubuntu-26.04
    timeout-minutes: 300
    container:
      image: rust:1.100-bookworm
      # The tests create network namespaces and mount file systems.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The checks of upgrades and of the API build earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      - run: .ci/install --full
      - run: xtask/scripts/dependencies --advisories
      - run: xtask/scripts/seeds 24000
        if: ${{ !cancelled() }}
