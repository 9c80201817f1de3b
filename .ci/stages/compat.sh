# shellcheck shell=bash
stage waits 'the same API calls on Temporal Server and Meridian, compared'
needs debug python temporal-server temporal-cli

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" scenarios/compat/compat.py; }
