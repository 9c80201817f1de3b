# shellcheck shell=bash
stage waits 'automatic failover with three members of etcd 3.7, TLS and authentication'
needs python postgres etcd current-etcd debug

run() { MERIDIAN_BIN=$DEBUG_BIN "$PYTHON" -m scenarios.trial.secured_etcd "$CACHE/tools/current-etcd"; }
