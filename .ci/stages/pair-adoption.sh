# shellcheck shell=bash
stage alone 'pair apply on a running pair from 0.5.0, and the replacement of a lost site'
needs python iproute debug release-0-5

run() {
  local find='from scenarios.upgrade.releases import RELEASES; print(next(r for r in RELEASES if r.commit == "34468f81").binary())'
  check_deployment adoption "$DEBUG_BIN" "$(python3 -c "$find")"
}
