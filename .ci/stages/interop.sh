# shellcheck shell=bash
stage waits 'replication with a Temporal cluster in both directions'
needs debug python temporal-server

run() {
  MERIDIAN_BIN=$DEBUG_BIN with_log "$PYTHON" -m scenarios.interop.interop \
    --port 18000 --temporal 1.32 --forms default,state --shards 4:16 --security tls
}
