# shellcheck shell=bash disable=SC2154 # lib.sh sets the variables
# Prepares the programs of tests/bench/queues: their libraries, the servers, and an empty directory.
#
# KVS_SERVER=PATH and VALKEY_SERVER=PATH name other programs than those that are built and installed here. All servers
# listen only on loopback and are stopped at the end.

run_lock .cluster/bench-engine.lock
nested scripts/tools queue
if [ -z "${KVS_SERVER:-}" ]; then step "build the server" cargo build --profile production --locked --package kvs-server; fi
SERVER=$(realpath "${KVS_SERVER:-target/production/kvs-server}")
VALKEY=$(realpath --no-symlinks "${VALKEY_SERVER:-$TOOLS/valkey-server}")
export SERVER VALKEY DIRECTORY=$root/target/bench/$script
export NODE_PATH=$TOOLS/clients/node/node_modules PYTHON=$TOOLS/clients/python/bin/python3 PYTHONDONTWRITEBYTECODE=1
# The server would read the variables as settings.
unset KVS_SERVER KVS_TOOLS

rm -rf "$DIRECTORY"
mkdir -p "$DIRECTORY"
at_exit 'mv "$DIRECTORY"/*.log "$logs"; rm -rf "$DIRECTORY"'
