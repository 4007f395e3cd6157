# Checks the dependencies against the RustSec database, which changes without a commit of ours.
name: advisories
on:
  schedule:
    - cron: "17 5 * * 1"
  pull_request:
    paths: [Cargo.lock, deny.toml]

permissions:
  contents: read

jobs:
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-name: checks
          create-args: --channel conda-forge cargo-deny=0.19.0
      - run: rustup toolchain install
      - run: micromamba run --name checks cargo-deny --locked check advisories
