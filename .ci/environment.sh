# shellcheck shell=bash
# The variables that every check runs with, and the ways in which it reports a failure.

# These paths are fixed because cargo and Go rebuild a package when its path changes.
export CARGO_HOME="$CACHE/cargo-home" CARGO_TARGET_DIR="$CACHE/target" CARGO_INCREMENTAL=0 CARGO_TERM_COLOR=never
export GOCACHE="$CACHE/go-build" GOMODCACHE="$CACHE/go-mod" GOFLAGS=-modcacherw
export PATH="$CACHE/programs:$PATH" PYTHON="$CACHE/venv/bin/python" PYTHONUNBUFFERED=1
export DEBUG_BIN="$CARGO_TARGET_DIR/debug/meridian"
export OPTIMISED_BIN="$CARGO_TARGET_DIR/simulation/meridian"
export INSTALLED_BIN="$CACHE/installed/bin/meridian"
unset MERIDIAN_BLESS
# Both CLIs would otherwise connect with the variables and profiles of the user.
unset TEMPORAL_ADDRESS TEMPORAL_API_KEY TEMPORAL_NAMESPACE TEMPORAL_PROFILE "${!TEMPORAL_TLS@}" "${!TEMPORAL_GRPC_META_@}"
export TEMPORAL_CONFIG_FILE=/dev/null

fail() {
  echo "error: $*" >&2
  exit 1
}

# fail_with_log FILE MESSAGE
fail_with_log() {
  tail -n 60 "$1" >&2
  fail "$2 (log: $1)"
}

# Runs a command with its standard error in a log, of which only a failure prints the end.
with_log() {
  "$@" 2>"$WORK/stderr.log" || fail_with_log "$WORK/stderr.log" "exit code $? from: $*"
}

# Runs a command for each line of standard input, with the line's words as further arguments.
# Continues after a failure, and fails at the end.
for_each_line() {
  local words failed=()
  while read -ra words; do
    "$@" "${words[@]}" </dev/null || failed+=("${words[*]};")
  done
  [ ${#failed[@]} -eq 0 ] || fail "failed: ${failed[*]}"
}

# Clippy's driver lints while it compiles, which saves a separate pass over every crate.
with_clippy() { RUSTC_WORKSPACE_WRAPPER=clippy-driver "$@"; }

# Runs a cargo command, and fails if it printed a warning. Cargo repeats the warnings of cached crates.
without_warnings() {
  local log status=0
  log=$(mktemp)
  "$@" 2>&1 | tee "$log" || status=$?
  if grep -E 'generated [0-9]+ warning' "$log"; then
    echo 'error: the build printed warnings' >&2
    status=1
  fi
  rm "$log"
  return "$status"
}

# Prints the working tree's files that match the patterns, except those in .ci/unlinted.txt.
linted_files() {
  git ls-files --cached --others --exclude-standard -- "$@" | grep -vxFf <(cat .ci/unlinted.txt && git ls-files --deleted) || true
}
