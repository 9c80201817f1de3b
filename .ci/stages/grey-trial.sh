# shellcheck shell=bash
stage alone 'grey failures of a database, a host, connections and the witness, on hosts of their own'
needs postgres debug python etcd haproxy iproute

run() {
  MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.trial.grey --side active \
    --fault full-volume isolated-host lost-connections full-witness
}
