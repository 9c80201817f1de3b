# shellcheck shell=bash
stage waits 'the migration guide, with meridian migrate killed at each step'
needs debug python temporal-server faketime

run() {
  MERIDIAN_BIN=$DEBUG_BIN with_log "$PYTHON" scenarios/interop/migrate.py --port 18100
  MERIDIAN_BIN=$DEBUG_BIN with_log "$PYTHON" scenarios/interop/unlisted.py --port 18100
}
