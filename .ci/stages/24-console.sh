# shellcheck shell=bash
stage core 1 'the console in Chromium: a switchover, a plan, a forced failover and the ledger'
needs debug browser
overlaps_builds

run() { MERIDIAN_BIN=$DEBUG_BIN PYTHONPATH=scenarios/webui "$PYTHON" scenarios/console/run.py --out "$WORK"; }
