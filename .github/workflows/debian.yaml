# Runs tests that need Debian 12 and root, for the workflows `test` and `test-long`. GitHub's Linux runners have only
# Ubuntu, so the tests run in a container. The container gets no token and no secret.
name: debian
on:
  workflow_call:
    inputs:
      suite:
        description: A suite of tests/bin/test-long. Without it, tests/bin/test-with-tools runs.
        type: string
        default: ""

permissions:
  contents: read

jobs:
  debian:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The suites `upgrades` and `names` build earlier releases.
          fetch-depth: 0
      - name: Free disk space for the builds
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - name: Load the kernel module for the test cluster
        run: sudo modprobe br_netfilter
      - run: docker build --tag kvs-tests .github/debian
      - name: Restore the tools and the compiled dependencies
        id: cache
        uses: actions/cache/restore@v5
        with:
          path: ~/.cache/aryavarth-kvs
          key: debian-12-${{ hashFiles('.github/debian/*', 'scripts/tools', 'tests/cluster/**', 'tests/clients/**', 'tests/grafana/*', 'tests/page/package-lock.json', 'Cargo.*', 'rust-toolchain.toml') }}
          restore-keys: debian-12-
      - name: Run the tests
        # A step that times out still leaves time to upload the logs.
        timeout-minutes: 160
        env:
          SUITE: ${{ inputs.suite }}
        run: |
          flags=(
            --privileged         # network namespaces, mounts and containers
            --cgroupns host      # the root of a private namespace has processes, so it can't enable controllers
            --init               # reaps the daemons that the tests kill
            --volume /dev:/dev   # shows new loop devices
            --volume /tmp --volume /var/lib/kvs-cluster   # an overlay file system can't be on another one
            --volume "$PWD:/src"
            --volume "$HOME/.cache/aryavarth-kvs:/root/.cache/aryavarth-kvs"
            --ulimit nofile=1048576
            --env CI
          )
          command=(tests/bin/test-with-tools)
          if [ -n "$SUITE" ]; then command=(tests/bin/test-long "$SUITE"); fi

          mkdir -p .cluster ~/.cache/aryavarth-kvs
          docker run "${flags[@]}" kvs-tests "${command[@]}"
      - name: Make the logs and the cache readable
        if: ${{ !cancelled() }}
        run: sudo chown --recursive "$USER" . ~/.cache/aryavarth-kvs
      # A cache for each suite or branch would exceed the 10 GB of a repository. All can read the cache of main.
      - name: Save the tools and the compiled dependencies
        if: inputs.suite == '' && github.ref == 'refs/heads/main' && steps.cache.outputs.cache-hit != 'true'
        uses: actions/cache/save@v5
        with:
          path: ~/.cache/aryavarth-kvs
          key: ${{ steps.cache.outputs.cache-primary-key }}
      - name: Show the time of each step
        if: ${{ !cancelled() }}
        run: tests/bin/step-times >>"$GITHUB_STEP_SUMMARY"
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: logs-${{ inputs.suite || 'test-with-tools' }}
          path: |
            .cluster/logs
            .cluster/*/logs
            target/fuzz/failed
          include-hidden-files: true
