# shellcheck shell=bash
stage heavy 2 'the same API calls on Temporal Server and Meridian, compared'
needs debug python temporal-server temporal-cli
covers scenarios/compat cluster/core cluster/deployments cluster/frontend cluster/history cluster/matching cluster/worker proto

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" scenarios/compat/compat.py; }
