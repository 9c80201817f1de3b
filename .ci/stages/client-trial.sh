# shellcheck shell=bash
stage alone 'Python, Go and Java clients with default retries get no error in switchovers'
needs postgres debug python haproxy trial-workers

run() {
  MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" scenarios/trial/client_errors.py --via haproxy --switchovers 4
}
