# shellcheck shell=bash disable=SC2154,SC2034 # lib.sh sets and reads the variables
# Compiles and runs the tests of the workspace. All levels use the same flags, so that they share one build.

# A clean clone compiles everything only once, and the files for incremental compilation would make that slower.
[ -z "${CI:-}" ] || export CARGO_INCREMENTAL=0
# Many tests wait for a server or a deadline, so the number of parallel tests can be higher than the number of cores.
export RUST_TEST_THREADS=$(($(nproc) * 3))

tests() { cargo test --locked --workspace --no-fail-fast "$@"; }

# Runs the tests that are marked `#[ignore = "REASON"]` with a reason that begins with this pattern.
ignored_tests() { # pattern, flags of the test runner
  local functions names
  functions=$(grep -rhE -A 1 --include '*.rs' "^ *#\[ignore = \"$1" kvs-* tests/{load,torture} | sed -n 's/.*fn \(\w*\)(.*/\1/p')
  mapfile -t names < <(tests --tests -- --list --ignored | sed -n 's/: test$//p' | grep -wF "$functions")
  [ ${#names[@]} = "$(wc -l <<<"$functions")" ] || { echo "the build has ${#names[@]} of these tests: $functions"; return 1; }
  tests --tests -- --ignored --exact "${names[@]}" "${@:2}"
}

# A new clone starts with the dependencies that an earlier run compiled. The archive has none of our own crates, and
# cargo checks whether the others are up to date. So the archive for an older Cargo.lock saves time too.
dependencies=$(dirname "$TOOLS")/dependencies/$( (cat Cargo.toml Cargo.lock; rustc --version) | sha256sum | cut -d' ' -f1).tar
save_dependencies() {
  rm -rf "$(dirname "$dependencies")"
  mkdir -p "$(dirname "$dependencies")"
  shopt -s nullglob
  tar --create --format posix --file "$dependencies.new" --exclude '*kvs[-_]*' \
    target/{,shuttle/}debug/{.fingerprint/*,build/*,deps/lib*,deps/*.d}
  mv "$dependencies.new" "$dependencies"
}

compile_tests() {
  local archive
  for archive in "$(dirname "$dependencies")"/*.tar; do
    if [ -e "$archive" ] && [ ! -e target/debug ]; then
      step "unpack the compiled dependencies" tar --extract --file "$archive"
    fi
  done
  hint="fix the compiler errors"
  step "compile the tests" tests --no-run
}
