# shellcheck shell=bash
stage heavy 3 'the application trial with automatic failover and etcd'
needs postgres assertions python etcd
covers scenarios/trial replication/witness replication/failover/src/automatic cluster/probe

run() {
  command -v haproxy >/dev/null || apt_install haproxy
  MERIDIAN_BIN=$ASSERTIONS_BIN "$PYTHON" scenarios/trial/run.py --automatic
  MERIDIAN_BIN=$ASSERTIONS_BIN "$PYTHON" scenarios/trial/restored_witness.py
}
