# Runs the two parts of `make test-all` for each change, and before each release.
name: test
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - run: make test

  test-with-tools:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false
      - uses: mamba-org/setup-micromamba@v3
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - name: Keep the tools and the compiled dependencies
        uses: actions/cache@v5
        with:
          path: ~/.cache/aryavarth-kvs
          key: tools-${{ hashFiles('scripts/tools', 'tests/cluster/**', 'Cargo.lock') }}
          restore-keys: tools-
      # The test cluster needs this module, and root.
      - run: sudo modprobe br_netfilter
      - run: sudo env "PATH=$PATH" "HOME=$HOME" CI=1 tests/bin/test-with-tools
      - if: always()
        run: sudo chown --recursive "$USER" ~/.cache/aryavarth-kvs .cluster/logs
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs
          path: .cluster/logs
          include-hidden-files: true
