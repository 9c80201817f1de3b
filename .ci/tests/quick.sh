#!/usr/bin/env bash
# Tests `.ci/run quick` with the real cargo, on a throwaway workspace of empty crates.
set -euo pipefail
ci=$(cd "$(dirname "$0")/.." && pwd)
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
export CARGO_TARGET_DIR=$folder/target
git init --quiet --initial-branch=main "$folder/repo"
cd "$folder/repo"
cp -r "$ci" .ci
printf '[workspace]\nresolver = "3"\n' >Cargo.toml
for name in xtask meridian proto-rpcs outer/inner; do cargo new --vcs none --quiet --lib "$name"; done
mkdir meridian/tests proto-rpcs/tests
echo '//! Empty.' | tee meridian/tests/surface.rs >proto-rpcs/tests/compatibility.rs
git add --all
git -c user.name=test -c user.email=test@example.com commit --quiet --message test

# check SOURCE EXIT_CODE PATTERN
check() {
  local status=0
  printf '%b\n' "$1" >outer/inner/src/lib.rs
  bash .ci/run quick >"$folder/out" 2>&1 || status=$?
  [ "$status" = "$2" ] && grep -qE -- "$3" "$folder/out" && return
  cat "$folder/out"
  echo "error: '.ci/run quick' exited with $status; expected $2 and a line that matches: $3"
  exit 1
}

check 'pub fn f() {}' 0 'since HEAD: inner$'
check 'pub  fn f() {}' 1 '^failed: formatting'
check 'pub fn f() -> u8 {\n    return 1;\n}' 1 '^failed: clippy'
check '#[test]\nfn f() {\n    panic!();\n}' 1 '^failed: tests'
echo 'the quick check passed its tests'
