# shellcheck shell=bash
stage waits 'the official Python SDK, also across a switchover and a forced failover'
needs debug python

run() {
  start_up "$DEBUG_BIN" up --data "$WORK/data" --port-base 17233
  with_log "$PYTHON" -m scenarios.python.smoke --address 127.0.0.1:17233 --standby 127.0.0.1:17333
  stop_up
  "$PYTHON" -m scenarios.python.crossing "$DEBUG_BIN"
  "$PYTHON" -m scenarios.python.start_local "$DEBUG_BIN"
  "$PYTHON" -m scenarios.python.rollout "$DEBUG_BIN"
}
