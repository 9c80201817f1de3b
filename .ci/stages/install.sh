# shellcheck shell=bash
stage computes 'cargo install --git, then up, a switchover and a drill outside the checkout'
needs python iproute

run() {
  local url="file://$PWD" commit
  commit=$(git rev-parse HEAD)
  # Outside the checkout, so that .cargo/config.toml does not apply. `--debug` saves the optimisation,
  # which the stages that need `optimised` cover.
  (cd "$WORK" && CARGO_TARGET_DIR="$CACHE/install-target" CARGO_PROFILE_DEV_DEBUG=false \
    cargo install --locked --git "$url" --rev "$commit" meridian --debug --root "$WORK/root")
  rm -rf "$CACHE/install-target" "$CARGO_HOME/git"
  check_deployment install "$WORK/root/bin/meridian"
}
