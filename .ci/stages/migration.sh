# shellcheck shell=bash
stage waits 'the migration guide, with meridian migrate killed at each step'
needs debug python temporal-server faketime

run() {
  MERIDIAN_BIN=$DEBUG_BIN with_log "$PYTHON" -m scenarios.interop.migrate --port 18100
  MERIDIAN_BIN=$DEBUG_BIN with_log "$PYTHON" -m scenarios.interop.unlisted --port 18100
}
