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
  # `make test` must pass on any Linux, without root.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - name: Keep the compiled dependencies
        uses: Swatinem/rust-cache@v2
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: make test
      - name: Show the time of each step
        if: ${{ !cancelled() }}
        run: tests/bin/step-times >>"$GITHUB_STEP_SUMMARY"
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs-test
          path: .cluster/logs
          include-hidden-files: true

  test-with-tools:
    uses: ./.github/workflows/debian.yaml
