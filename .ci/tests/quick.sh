#!/usr/bin/env bash
# Tests `.ci/run style` and `.ci/run quick` with the real tools, on a throwaway workspace.
# It borrows the linters that `.ci/run style` has installed.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
mkdir -p "$home/.cache/meridian"
ln -s "$HOME"/.cache/meridian/{venv,programs} "$home/.cache/meridian/"
export RUSTUP_HOME=${RUSTUP_HOME:-$HOME/.rustup}
export HOME=$home TMPDIR=$home
git init --quiet --initial-branch=main "$home/repo"
cd "$home/repo"
cp -r "$root/.ci" .ci
echo 'need_style_tools() { :; }' >>.ci/needs.sh
cp "$root/.gitignore" .
install -D --target-directory=scenarios/manual "$root"/scenarios/manual/{links,document}.py
cp "$root"/scenarios/{pyproject.toml,as_module.py} scenarios
git ls-files --others '*.sh' '*.py' >.ci/unlinted.txt
printf '[workspace]\nresolver = "3"\n' >Cargo.toml
for name in xtask meridian proto-rpcs outer/inner scenarios/sdk scenarios/sdk/descriptors; do cargo new --vcs none --quiet --lib "$name"; done
echo '[workspace]' >>scenarios/sdk/descriptors/Cargo.toml
echo 'fn main() {}' >meridian/src/main.rs
mkdir meridian/tests proto-rpcs/tests
echo '//! Empty.' | tee meridian/tests/surface.rs >proto-rpcs/tests/compatibility.rs
cargo generate-lockfile --quiet
git add --all
git -c user.name=test -c user.email=test@example.com commit --quiet --message test

# check COMMAND EXIT_CODE PATTERN...
check() {
  local status=0 pattern
  bash .ci/run "$1" >"$home/out" 2>&1 || status=$?
  for pattern in "${@:3}"; do
    [ "$status" = "$2" ] && grep -qE -- "$pattern" "$home/out" && continue
    cat "$home/out"
    echo "error: '.ci/run $1' exited with $status; expected $2 and a line that matches: $pattern"
    exit 1
  done
}
edit_crate() { printf '%b\n' "$1" >outer/inner/src/lib.rs; }

# Each style check reads files that git does not track yet, and none compiles.
printf 'import os\ndef f(x): pass\n' >new.py
echo 'package   main' >new.go
echo '[link](missing.md)' >new.md
echo 'cd elsewhere' >new.sh
edit_crate 'pub  fn f() {}'
check style 1 'failed: ruff; gofmt; links; shellcheck; rustfmt;' 'failed: mypy;' 'new.md:1: '
rm new.*
check quick 1 'failed: rustfmt;'
[ ! -e "$home/.cache/meridian/target" ]

# `quick` reuses CI's build, and leaves the working tree and the index unchanged.
edit_crate 'pub fn f() {}'
CACHE="$home/.cache/meridian" && git clone --quiet . "$CACHE/clone"
(cd "$CACHE/clone" && CACHE=$CACHE bash .ci/stage.sh need tests >"$home/out" 2>&1)
check quick 0 'changed crates: inner$'
[ "$(grep -o 'Compiling [a-z-]*' "$home/out" | sort -u)" = 'Compiling inner' ]
[ "$(git status --porcelain)" = ' M outer/inner/src/lib.rs' ]

edit_crate 'pub fn f() -> u8 {\n    return 1;\n}'
check quick 1 '^failed: clippy'
edit_crate '#[test]\nfn f() {\n    panic!();\n}'
check quick 1 '^failed: tests'
echo 'the style and quick checks passed their tests'
