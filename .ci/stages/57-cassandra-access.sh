# shellcheck shell=bash
stage heavy 2 'the server on Cassandra: logins and TLS'
needs cassandra cassandra-server postgres python
covers schema/cassandra scenarios/cassandra cluster/server/src/datastore cluster/config docs/samples/cassandra.yaml

run() {
  export MERIDIAN_BIN="$CASSANDRA_TARGET/debug/meridian"
  with_log "$PYTHON" scenarios/cassandra/run.py access
}
