# Publishes a tag such as v0.3.0: the files of `make dist` as a release, and images and charts to a registry.
#
# The repository's variable REGISTRY (HOST/PATH) names the registry; without it, only the files are published. The
# secrets REGISTRY_USER and REGISTRY_PASSWORD log in there; without them, the workflow uses its own token.
#
# Files and images are attested, which GitHub offers to public repositories and to Enterprise Cloud.
name: release
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

env:
  REGISTRY: ${{ vars.REGISTRY }}
  SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}
  DOWNLOAD_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}

jobs:
  test:
    uses: ./.github/workflows/test.yaml

  # This job uses no cache, so that an attested file contains nothing from another run.
  dist:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check that the tag names the version
        run: grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: azure/setup-helm@v5
      - run: rustup toolchain install && sudo apt-get update && sudo apt-get install --yes buildah g++ jq
      # Records are escaped by other instructions on each architecture. grep fails if the filter matches no test.
      - name: Test the escapes of records on this CPU
        shell: bash
        run: |
          cargo test --locked --package kvs-escapes --lib | tee "$RUNNER_TEMP/escapes.log"
          grep --quiet 'test result: ok\. [1-9]' "$RUNNER_TEMP/escapes.log"
      - run: make dist
      - name: Start a store from the tarball
        run: tests/bin/tarball dist/aryavarth-kvs-*-linux-*.tar.gz
      - uses: actions/upload-artifact@v6
        with:
          name: dist-${{ matrix.runner }}
          path: dist

  publish:
    needs: [test, dist]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: azure/setup-helm@v5
      - uses: actions/download-artifact@v7
        with:
          pattern: dist-*
          path: artifacts
      # Both architectures have the same charts and manifests.
      - run: mkdir dist && cp --update=none artifacts/*/* dist && scripts/dist index
      - name: Attest the files
        uses: actions/attest@v4
        with:
          subject-path: dist/*
      - name: Push the images and the charts
        if: env.REGISTRY != ''
        env:
          LOGIN: ${{ secrets.REGISTRY_USER || github.actor }}
          PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          printenv PASSWORD | buildah login --username "$LOGIN" --password-stdin "${REGISTRY%%/*}"
          printenv PASSWORD | helm registry login --username "$LOGIN" --password-stdin "${REGISTRY%%/*}"
          scripts/publish
      # GitHub keeps the attestation. Pushing it to the registry would need Docker's login, and not every registry takes it.
      - name: Attest the images
        if: env.REGISTRY != ''
        uses: actions/attest@v4
        with:
          subject-checksums: target/published
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v heading="## ${GITHUB_REF_NAME#v}" '/^## / { inside = $0 == heading; next } inside' CHANGELOG.md >notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md dist/*
