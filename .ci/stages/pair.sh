# shellcheck shell=bash
stage waits 'the guide to connecting clusters, from two empty hosts to a live drill'
needs python postgres haproxy debug

run() { check_deployment guide "$DEBUG_BIN"; }
