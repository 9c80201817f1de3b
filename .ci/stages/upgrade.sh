# shellcheck shell=bash
stage waits 'upgrades from the last release under SDK load'
needs postgres debug python last-release

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.upgrade.run --from last; }
