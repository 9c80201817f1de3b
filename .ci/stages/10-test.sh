# shellcheck shell=bash
stage core 6 'cargo test --workspace, without compiler or clippy warnings'
needs postgres pgbouncer systemd debug

run() {
  [ -d "$MERIDIAN_FIXTURES/histories" ] || fail "no fixtures in $MERIDIAN_FIXTURES; set MERIDIAN_FIXTURES to their folder"
  # The README's test command.
  with_clippy cargo test --workspace 2>&1 | tee "$WORK/tests.log"

  # Ignored by default because it is slow.
  with_clippy cargo test --workspace --test it -- --ignored --exact recovery::a_used_up_range_is_renewed \
    >"$WORK/renewal.log" 2>&1 || fail_with_log "$WORK/renewal.log" 'the range renewal test failed'
  grep 'a_used_up_range_is_renewed \.\.\. ok' "$WORK/renewal.log" || fail 'the range renewal test did not run'

  if grep -E 'generated [0-9]+ warning' "$WORK/build.log"; then fail 'the build printed warnings; see the start of this stage'; fi
}
