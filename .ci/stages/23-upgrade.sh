# shellcheck shell=bash
stage core 3 'upgrades from the released binaries under SDK load'
needs postgres debug python releases

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" scenarios/upgrade/run.py; }
