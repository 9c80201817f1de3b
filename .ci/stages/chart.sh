# shellcheck shell=bash
stage waits 'the Helm chart on a Kubernetes API server, with its pods as processes'
needs python postgres kubernetes debug

run() { check_deployment chart "$DEBUG_BIN" && check_deployment pair_chart "$DEBUG_BIN"; }
