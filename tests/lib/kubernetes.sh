# shellcheck shell=bash disable=SC2154,SC2034 # lib.sh sets and reads the variables
# Runs the tests of tests/e2e on a new cluster.
#
# Invariant: the cluster is removed when the script exits.

state=.cluster/test
unset KUBECONFIG
need_root "these tests need root (network namespaces, mounts, containers); make test does not"
run_lock "$test_lock"

take_down() { [ ! -x "$TOOLS/cluster" ] || "$TOOLS/cluster" down --name test --state $state >>"$logs/cluster-down.log" 2>&1; }
at_exit take_down

# With `--test stories`, cargo would compile Raft, the server and the operator a second time.
list_programs() {
  tests --features kvs-e2e/cluster --no-run --message-format json-render-diagnostics >target/programs.json
}
compile_kubernetes_tests() {
  hint="fix the compiler errors"
  step "compile the tests on Kubernetes" list_programs
}

start_kubernetes() { # directory of the images
  hint="look at $state/logs"
  step "start Kubernetes with three nodes" "$TOOLS/cluster" up --name test --state $state --tools "$TOOLS"
  hint="look at $state/logs"
  step "load the images into the nodes" "$TOOLS/cluster" load --name test --state $state --tools "$TOOLS" "$1"/kvs-{server,operator}.tar
  export KVS_E2E_STATE=$state KVS_E2E_TOOLS=$TOOLS KVS_CLIENT=$1/bin/kvs-client KVS_OPERATOR=$1/bin/kvs-operator
}

# The programs run without cargo, which would wait for the builds of parallel checks.
program() { jq --raw-output "select(.target.name? == \"$1\") | .executable // empty" target/programs.json; }
operator_faults() {
  hint="the test's own message says what it waited for; make torture-operator is its long form"
  step "operator under faults" nsenter --net=/run/netns/kvs-test "$(program faults)"
}
# shellcheck disable=SC2120 # without arguments, it runs all tests
end_to_end() { # parts of test names
  hint="the test's own message says what it waited for; $state/logs has the cluster's side"
  step "end-to-end tests" "$(program stories)" "$@"
}
