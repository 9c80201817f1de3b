# shellcheck shell=bash
stage waits 'new namespaces and clients, a gateway and an older directory, on a running pair'
needs python iproute debug

run() { check_deployment teams "$DEBUG_BIN"; }
