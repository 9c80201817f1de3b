# shellcheck shell=bash
stage waits 'metrics on a StatsD server, and traces over OTLP'
needs python postgres telemetry-receivers debug

run() { check_deployment telemetry "$DEBUG_BIN"; }
