# shellcheck shell=bash
stage core 2 'the short application trial: Python workers get correct results through failovers'
needs postgres debug python haproxy
overlaps_builds

run() {
  "$PYTHON" -m unittest discover -s scenarios/trial
  MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" scenarios/trial/run.py --short
}
