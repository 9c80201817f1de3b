# shellcheck shell=bash
stage waits 'the application trial with automatic failover and etcd'
needs postgres optimised python etcd haproxy

run() {
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" scenarios/trial/run.py --automatic
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" scenarios/trial/run.py --fault auto-destroy --lose-workers
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" scenarios/trial/restored_witness.py
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" scenarios/trial/slow_election.py
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" scenarios/trial/just_armed.py
}
