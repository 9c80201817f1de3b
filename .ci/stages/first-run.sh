# shellcheck shell=bash
stage waits 'cargo run -- up, then an SDK workflow across a switchover'
needs tests python

run() {
  # The README's run command.
  with_clippy start_up cargo run -- up
  cat "$WORK/up.out"
  grep -q 'this build is not optimised' "$WORK/up.log" || fail 'up did not say that its build is not optimised'
  PATH="${DEBUG_BIN%/*}:$PATH" "$PYTHON" -m scenarios.python.first_run "$WORK/up.out" \
    || fail_with_log "$WORK/up.log" 'the first workflow failed'
  stop_up
}
