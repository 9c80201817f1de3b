# shellcheck shell=bash
# The drill limits the write pause, and a server without CPU time exceeds that limit.
stage alone 'the packages of cargo xtask dist, installed outside the checkout: a drill and the short trial'
needs postgres python iproute haproxy

run() {
  local version
  [ "$(compgen -G "$MERIDIAN_PACKAGES/*.deb" | wc -l)" -eq 1 ] ||
    fail "expected the packages of one release in $MERIDIAN_PACKAGES; empty it and run 'cargo xtask dist', or set MERIDIAN_PACKAGES"
  install_packages "$MERIDIAN_PACKAGES"
  version=$("$PACKAGED_BIN" --version)
  echo "$version"
  [[ $version == *"commit $(git rev-parse --short=8 HEAD),"* ]] ||
    fail "the packages are from another commit or a modified tree; commit, and run 'cargo xtask dist' again"
  [[ ${GITHUB_REF_TYPE:-} != tag || $version == "meridian ${GITHUB_REF_NAME#v} "* ]] || fail "the tag $GITHUB_REF_NAME names another version"
  check_deployment install "$PACKAGED_BIN"
  ! grep -q 'this build is not optimised' "$WORK/up.log" || fail 'the packaged binary is not optimised'
  MERIDIAN_BIN=$PACKAGED_BIN unshare --net bash -c 'ip link set lo up && exec "$@"' bash "$PYTHON" -m scenarios.trial.run --short
}
