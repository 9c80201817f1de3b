# shellcheck shell=bash
stage alone 'Python, Go, Java and TypeScript clients with default retries get no error in switchovers'
needs postgres debug python haproxy trial-workers

run() {
  MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.trial.client_errors --via haproxy --switchovers 4
  MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.trial.client_errors --via haproxy --switchovers 2 --sdk typescript --worker typescript
}
