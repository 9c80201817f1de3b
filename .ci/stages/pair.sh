# shellcheck shell=bash
# A live drill stops when the clusters shed load, as they do beside a build.
stage alone 'the guide to a production pair, from empty hosts to a live drill'
needs python postgres haproxy iproute systemd debug

run() { check_deployment guide "$DEBUG_BIN"; }
