# shellcheck shell=bash
stage waits "the Rust SDK's integration tests"
needs debug python rust-sdk-tests

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.compat.suites --on meridian --check; }
