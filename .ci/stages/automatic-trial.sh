# shellcheck shell=bash
stage waits 'the application trial with automatic failover and etcd'
needs postgres optimised python etcd haproxy

run() {
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" -m scenarios.trial.run --automatic
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" -m scenarios.trial.run --fault auto-destroy --lose-workers
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" -m scenarios.trial.restored_witness
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" -m scenarios.trial.slow_election
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" -m scenarios.trial.just_armed
}
