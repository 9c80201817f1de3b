# shellcheck shell=bash
stage waits 'the short application trial: Python workers get correct results through failovers'
needs postgres debug python haproxy

run() {
  "$PYTHON" -m unittest discover -t . -s scenarios/harness
  "$PYTHON" -m unittest discover -t . -s scenarios/trial
  MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.trial.run --short
}
