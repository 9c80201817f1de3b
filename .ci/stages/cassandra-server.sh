# shellcheck shell=bash
stage waits 'the server on Cassandra: the Python SDK, a rollback and variables'
needs cassandra cassandra-server debug postgres python

run() {
  if "$DEBUG_BIN" server --config docs/samples/cassandra.yaml --check 2>"$WORK/check.log"; then fail 'a default build accepts Cassandra'; fi
  grep -e '--features cassandra' "$WORK/check.log" || fail_with_log "$WORK/check.log" 'a default build does not name the feature'
  export MERIDIAN_BIN="$CASSANDRA_TARGET/debug/meridian"
  with_log "$PYTHON" -m scenarios.cassandra.run smoke
}
