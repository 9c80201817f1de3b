# shellcheck shell=bash
stage waits 'the application trial with every fault, and with Python, Go and Java workers'
needs postgres debug python haproxy trial-workers

run() {
  printf '%s\n' python go java | MERIDIAN_BIN=$DEBUG_BIN for_each_line "$PYTHON" -m scenarios.trial.run --sdk
}
