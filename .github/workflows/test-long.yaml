# Runs `make test-long` each week and on request, with one machine for each suite.
name: test-long
on:
  schedule:
    - cron: "43 2 * * 6"
  workflow_dispatch:
    inputs:
      suite:
        description: The suite to run. Leave it empty to run all.
        type: string

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Read the names of the suites
        id: list
        env:
          SUITE: ${{ inputs.suite }}
        run: |
          all=$(grep --only-matching --perl-regexp '^suites=\(\K.+(?=\)$)' tests/bin/test-long)
          jq --null-input --raw-output --arg names "${SUITE:-$all}" '"suites=\($names | split(" "))"' >>"$GITHUB_OUTPUT"

  suite:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    uses: ./.github/workflows/debian.yaml
    with:
      suite: ${{ matrix.suite }}
