# shellcheck shell=bash
# The drill limits the write pause, and a server without CPU time exceeds that limit.
stage alone 'cargo install --git without assertions, then up, a switchover and a drill outside the checkout'
needs python iproute installed

run() { check_deployment install "$INSTALLED_BIN"; }
