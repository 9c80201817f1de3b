# shellcheck shell=bash
stage waits 'the official Python SDK, also across a switchover and a forced failover'
needs debug python

run() {
  start_up "$DEBUG_BIN" up --data "$WORK/data" --port-base 17233
  with_log "$PYTHON" scenarios/python/smoke.py --address 127.0.0.1:17233 --standby 127.0.0.1:17333
  stop_up
  "$PYTHON" scenarios/python/crossing.py "$DEBUG_BIN"
  "$PYTHON" scenarios/python/start_local.py "$DEBUG_BIN"
  "$PYTHON" scenarios/python/rollout.py "$DEBUG_BIN"
}
