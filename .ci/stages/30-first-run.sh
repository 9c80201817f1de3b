# shellcheck shell=bash
stage core 1 'cargo run --release -- up, then an SDK workflow across a switchover'
needs release python

run() {
  # The README's run command.
  start_up cargo run --release -- up
  cat "$WORK/up.out"
  PATH="${RELEASE_BIN%/*}:$PATH" "$PYTHON" scenarios/python/first_run.py "$WORK/up.out" \
    || fail_with_log "$WORK/up.log" 'the first workflow failed'
  stop_up
}
