# shellcheck shell=bash
stage waits 'dashboard queries and alerts on a real Prometheus'
needs python prometheus debug

run() { check_deployment monitoring "$DEBUG_BIN"; }
