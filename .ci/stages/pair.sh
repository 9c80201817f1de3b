# shellcheck shell=bash
# A live drill stops when the clusters shed load, as they do beside a build.
stage alone 'the guide to connecting clusters, from two empty hosts to a live drill'
needs python postgres haproxy debug

run() { check_deployment guide "$DEBUG_BIN"; }
