#!/usr/bin/env bash
# `.ci/run quick [BASE]`: checks the working tree in place, with the developer's own build outputs.
set -euo pipefail
cd "$(dirname "$0")/.."
unset MERIDIAN_BLESS

# Unpushed commits, else uncommitted changes, else the last commit.
default_base() {
  if [ -n "$(git rev-list -1 '@{upstream}..' 2>/dev/null)" ]; then
    git merge-base '@{upstream}' HEAD
  elif [ -n "$(git status --porcelain)" ]; then
    echo HEAD
  else
    echo HEAD~
  fi
}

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

changed_packages() {
  local file
  { git diff -z --name-only --no-renames "$1" -- && git ls-files -z --others --exclude-standard; } |
    while IFS= read -rd '' file; do package_of "$file"; done | sort -u
}

# `-D warnings` would discard the results of the developer's own `cargo clippy`.
clippy() {
  cargo clippy --workspace --all-targets --color never 2>&1 |
    awk '{ print; fflush() } /generated [0-9]+ warning/ { warned = 1 } END { exit warned }'
}

step() {
  printf '\n== %s (after %d s)\n' "$1" "$SECONDS"
  "${@:2}" || { echo "failed: $1" && exit 1; }
}

base=${1:-$(default_base)}
git rev-parse --quiet --verify "$base^{commit}" >/dev/null || { echo "'$base' is not a commit" >&2 && exit 2; }
mapfile -t packages < <(changed_packages "$base")
echo "crates changed since $base: ${packages[*]:-none}"

step formatting cargo fmt --all --check
step clippy clippy
step layers cargo test --package xtask
[ ${#packages[@]} -eq 0 ] || step tests cargo test --no-fail-fast "${packages[@]/#/--package=}"
step references cargo test --package meridian --package proto-rpcs --test surface --test compatibility
echo "passed in $SECONDS s"
