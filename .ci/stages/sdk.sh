# shellcheck shell=bash
stage waits 'scenarios/sdk: workflows and drills with the official Rust SDK'
needs debug sdk

run() { MERIDIAN_BIN=$DEBUG_BIN test_sdk; }
