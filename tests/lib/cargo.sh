# shellcheck shell=bash disable=SC2154,SC2034 # lib.sh sets and reads the variables
# Compiles and runs the tests of the workspace. All levels use the same flags, so that they share one build.

# Many tests wait for a server or a deadline, so the number of parallel tests can be higher than the number of cores.
export RUST_TEST_THREADS=$(($(nproc) * 2))

tests() { cargo test --locked --workspace --no-fail-fast "$@"; }

# Compiles the test programs of these packages, and writes "DIRECTORY<tab>PROGRAM" for each, the largest first. The
# programs then run without cargo, which would wait for the builds of parallel checks.
test_programs=$logs/programs.tsv
list_test_programs() { # flags of cargo
  cargo test --locked --no-run --message-format json-render-diagnostics "$@" |
    sed -n 's|.*"manifest_path":"\([^"]*\)/Cargo.toml".*"test":true},"features".*"executable":"\([^"]*\)".*|\1\t\2|p' |
    while IFS=$'\t' read -r directory program; do printf '%s\t%s\t%s\n' "$(stat --format %s "$program")" "$directory" "$program"; done |
    sort --numeric-sort --reverse | cut -f 2- >"$test_programs"
  [ -s "$test_programs" ]
}

# Runs such programs side by side, because each ends with a few tests that leave the cores idle.
side_by_side() { # flags of the test runner
  tr '\t\n' '\0\0' | xargs --null --max-procs 3 --max-args 2 --no-run-if-empty "$root/tests/lib/test-program" "$@"
}

# Runs the tests of a plain `cargo test`. Their stores are in memory if there is room, because each store fills its
# files with zeros. Tests of the disk choose their own directory.
default_tests() (
  if [ "$(df --output=avail --block-size 1G /dev/shm | tail -n 1)" -ge 6 ] && [ -w /dev/shm ] &&
    [ "$(awk '/^MemAvailable/ { print int($2 / 2^20) }' /proc/meminfo)" -ge 8 ] && ! grep -q ' /dev/shm .*noexec' /proc/mounts; then
    TMPDIR=$(mktemp -d -p /dev/shm kvs-tests-XXXXXX)
    export TMPDIR
    trap 'rm -rf "$TMPDIR"' EXIT
    # One test runs a program as another user.
    chmod 755 "$TMPDIR"
  fi
  side_by_side <"$test_programs"
)

# Runs the tests of the packages that a plain `cargo test` leaves out, and the examples in comments.
further_tests() {
  grep -P '/(kvs-engine|kvs-monitoring|kvs-raft|tests/e2e|tests/torture)\t' "$test_programs" | side_by_side
  cargo test --locked --workspace --doc
}

# Prints the functions that are marked `#[ignore = "REASON"]` with a reason that begins with this pattern.
marked() { grep -rhE -A 1 --include '*.rs' "^ *#\[ignore = \"$1" kvs-* tests/{engine,load,raft,torture} | sed -n 's/.*fn \(\w*\)(.*/\1/p'; }

# Runs the tests that `marked` prints.
ignored_tests() { # pattern, flags of the test runner
  local functions names
  functions=$(marked "$1")
  mapfile -t names < <(side_by_side --list --ignored <"$test_programs" | sed -n 's/: test$//p' | grep -wF "$functions")
  [ ${#names[@]} = "$(wc -l <<<"$functions")" ] || { echo "the build has ${#names[@]} of these tests: $functions"; return 1; }
  side_by_side --ignored --exact "${names[@]}" "${@:2}" <"$test_programs"
}

# A new clone starts with the dependencies that an earlier run compiled. The archive has none of our own crates, and
# cargo checks whether the others are up to date. So the archive for an older Cargo.lock saves time too.
dependencies=$(dirname "$TOOLS")/dependencies/$( (cat Cargo.toml Cargo.lock; rustc --version) | sha256sum | cut -d' ' -f1).tar
save_dependencies() {
  rm -rf "$(dirname "$dependencies")"
  mkdir -p "$(dirname "$dependencies")"
  shopt -s nullglob
  tar --create --format posix --file "$dependencies.new" --exclude '*kvs[-_]*' target/{,shuttle/,fuzz/}debug/build/*
  mv "$dependencies.new" "$dependencies"
}

# shellcheck disable=SC2120 # some scripts pass no flags
compile_tests() { # flags of cargo
  local archive
  for archive in "$(dirname "$dependencies")"/*.tar; do
    if [ -e "$archive" ] && [ ! -e target/debug ]; then
      step "unpack the compiled dependencies" tar --extract --file "$archive"
    fi
  done
  hint="fix the compiler errors"
  step "compile the tests" list_test_programs "$@"
}
