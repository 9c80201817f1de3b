# shellcheck shell=bash
stage waits 'the server on Cassandra: logins and TLS'
needs cassandra cassandra-server postgres python

run() {
  export MERIDIAN_BIN="$CASSANDRA_TARGET/debug/meridian"
  with_log "$PYTHON" -m scenarios.cassandra.run access
}
