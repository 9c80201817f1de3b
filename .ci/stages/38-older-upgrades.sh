# shellcheck shell=bash
stage heavy 2 'upgrades from the earlier releases under SDK load'
needs postgres debug python older-releases
covers scenarios/upgrade schema/migrations schema/sql namespaces replication proto/ids proto/internal

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" scenarios/upgrade/run.py --from older; }
