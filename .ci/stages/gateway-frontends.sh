# shellcheck shell=bash
stage waits 'a gateway spreads calls over three frontends, and hides the death of one'
needs iproute postgres python debug

run() { check_deployment gateway_frontends "$DEBUG_BIN"; }
