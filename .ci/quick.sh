#!/usr/bin/env bash
# The second half of `.ci/run quick`: lints and tests the crates that hold the given files.
# It runs in CI's clone with CI's settings, so that both use the same build outputs.
set -euo pipefail
# shellcheck source=.ci/environment.sh
source .ci/environment.sh

# Prints the workspace member whose tests cover the file, if there is one.
package_of() {
  local folder=$1
  case $folder in
    *.md | scenarios/sdk/*) return ;;
    schema/migrations/*) folder=schema/sql ;;
    proto/internal/meridian/failover/*) folder=proto/failover ;;
    proto/internal/*/replication/* | proto/internal/*/adminservice/*) folder=proto/replication ;;
    proto/internal/*) folder=proto/messages ;;
  esac
  until [ -f "$folder/Cargo.toml" ]; do folder=$(dirname "$folder"); done
  sed -n '/^\[package]/,/^$/s/^name = "\(.*\)"/\1/p' "$folder/Cargo.toml"
}

step() {
  printf '\n== %s (after %d s)\n' "$1" "$SECONDS"
  "${@:2}" || { echo "failed: $1" && exit 1; }
}

mapfile -t packages < <(for file in "$@"; do package_of "$file"; done | sort -u)
echo "changed crates: ${packages[*]:-none}"

cargo_test() { without_warnings with_clippy cargo test --locked "$@"; }
step layers cargo_test --package xtask
if [ ${#packages[@]} -gt 0 ]; then
  step clippy cargo_test --no-run "${packages[@]/#/--package=}"
  step tests cargo_test --no-fail-fast "${packages[@]/#/--package=}"
fi
# This builds the binary, so clippy also checks the crates that depend on the changed ones.
step references cargo_test --package meridian --package proto-rpcs --test surface --test compatibility
echo "passed in $SECONDS s"
