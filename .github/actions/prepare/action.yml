name: Prepare
description: Provides what the scripts expect beyond a bare Debian with Rust
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
    - uses: actions/setup-node@v7
      with:
        node-version: 26
    - shell: bash
      # The clone belongs to the runner's user, and the container runs as root.
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        rustup component add clippy rustfmt
        rustup target add aarch64-apple-darwin aarch64-unknown-linux-gnu wasm32-unknown-unknown \
          x86_64-pc-windows-gnu x86_64-unknown-linux-musl
