# shellcheck shell=bash
stage waits 'the console in Chromium: a switchover, a plan, forced and automatic failover, and the ledger'
needs debug browser

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.console.run --out "$WORK"; }
