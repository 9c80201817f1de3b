# shellcheck shell=bash
# The drill limits the write pause, and a server without CPU time exceeds that limit.
stage alone 'the tarball and the .deb: up, a switchover and a drill outside the checkout'
needs python iproute tests

run() {
  with_clippy cargo xtask dist --binary "$DEBUG_BIN" --out "$WORK"
  install_packages "$WORK"
  check_deployment install "$PACKAGED_BIN"
}
