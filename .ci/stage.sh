#!/usr/bin/env bash
# Runs one stage, or with --prepare only the given needs. Called by .ci/run, from the root of the clone.
# A stage writes its logs and reports to the empty folder $WORK.
set -euo pipefail
CI_DIR=$PWD/.ci
# shellcheck source=.ci/plan.sh
source "$CI_DIR/plan.sh"
# shellcheck source=.ci/needs.sh
source "$CI_DIR/needs.sh"

# These paths are fixed because cargo and Go rebuild a package when its path changes.
export CARGO_HOME="$CACHE/cargo-home" CARGO_TARGET_DIR="$CACHE/target" CARGO_INCREMENTAL=0 CARGO_TERM_COLOR=never
export GOCACHE="$CACHE/go-build" GOMODCACHE="$CACHE/go-mod" GOFLAGS=-modcacherw
export PYTHONUNBUFFERED=1 MERIDIAN_NO_SKIPS=1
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

# Runs a `meridian up` command in the background and waits until it serves. Its output is in $WORK/up.out.
start_up() {
  : >"$WORK/up.out"
  "$@" >"$WORK/up.out" 2>"$WORK/up.log" &
  UP_PID=$!
  for _ in $(seq 240); do
    if grep -q 'Ctrl-C' "$WORK/up.out"; then return; fi
    kill -0 "$UP_PID" 2>/dev/null || fail_with_log "$WORK/up.log" 'meridian up exited before it served'
    sleep 0.5
  done
  fail_with_log "$WORK/up.log" 'meridian up did not serve within 120 s'
}

# Sends Ctrl-C and expects exit code 0.
stop_up() {
  kill -INT "$UP_PID"
  wait "$UP_PID" || fail_with_log "$WORK/up.log" "meridian up exited with $? after Ctrl-C"
  UP_PID=
}

# Frees the server's ports before the next stage starts.
UP_PID=
trap '[ -z "$UP_PID" ] || { kill -TERM "$UP_PID" && wait "$UP_PID"; } 2>/dev/null || true' EXIT

prepare() {
  local need
  for need in "$@"; do
    "need_${need//-/_}"
    record_need "$need"
  done
}

if [ "$1" = --prepare ]; then
  prepare "${@:2}"
else
  STAGE=$1
  # shellcheck source=/dev/null
  source "$CI_DIR"/stages/[0-9][0-9]-"$STAGE".sh
  read -ra stage_needs <<<"${NEEDS[$STAGE]:-}"
  prepare "${stage_needs[@]}"
  SECONDS=0
  run
  record_pass "$STAGE" "$EPOCHSECONDS" "$SECONDS"
fi
