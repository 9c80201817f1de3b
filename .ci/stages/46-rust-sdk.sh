# shellcheck shell=bash
stage heavy 3 "the Rust SDK's integration tests"
needs release python rust-sdk-tests
covers scenarios/compat cluster/core cluster/frontend cluster/history cluster/matching

run() { MERIDIAN_BIN=$RELEASE_BIN "$PYTHON" scenarios/compat/suites.py --on meridian --check; }
