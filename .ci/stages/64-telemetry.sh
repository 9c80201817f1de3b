# shellcheck shell=bash
stage heavy 1 'metrics on a StatsD server, and traces over OTLP'
needs python iproute postgres telemetry-receivers release
covers cluster/rpc/src/trace.rs cluster/server/src/otlp cluster/server/src/otlp.rs cluster/server/src/statsd.rs

run() { check_deployment telemetry "$RELEASE_BIN"; }
