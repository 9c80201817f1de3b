# shellcheck shell=bash
stage heavy 2 'replication with a Temporal cluster in both directions'
needs release python temporal-server
covers scenarios/interop scenarios/compat/temporal replication namespaces proto/internal/temporal

run() {
  MERIDIAN_BIN=$RELEASE_BIN with_log "$PYTHON" scenarios/interop/interop.py \
    --port 18000 --temporal 1.32 --forms default,state --shards 4:16 --security tls
}
