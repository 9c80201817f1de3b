# shellcheck shell=bash
stage waits 'upgrades from the earlier releases under SDK load'
needs postgres debug python older-releases

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.upgrade.run --from older; }
