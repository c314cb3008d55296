name: Release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-26.04
    timeout-minutes: 180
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
      - run: .ci/run
      - run: .ci/install --full
      - run: xtask/scripts/release site "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: site
          path: target/artifacts
  packages:
    strategy:
      matrix:
        runner: [ubuntu-26.04, ubuntu-26.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    container:
      image: rust:1.100-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install --zig
      - run: xtask/scripts/release packages "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: packages-${{ runner.arch }}
          path: target/artifacts
  image:
    needs: [gate, packages]
    strategy:
      matrix:
        runner: [ubuntu-26.04, ubuntu-26.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          name: packages-${{ runner.arch }}
          path: target/artifacts
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: xtask/scripts/release image "$GITHUB_REF_NAME" "ghcr.io/$GITHUB_REPOSITORY"
  publish:
    needs: image
    runs-on: ubuntu-26.04
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
          path: target/artifacts
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: xtask/scripts/release manifest "$GITHUB_REF_NAME" "ghcr.io/$GITHUB_REPOSITORY"
      - run: xtask/scripts/release draft "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
