# shellcheck shell=bash
stage busy 'cargo test --workspace, without compiler or clippy warnings'
needs postgres pgbouncer systemd tests

run() {
  [ -d "$MERIDIAN_FIXTURES/histories" ] || fail "no fixtures in $MERIDIAN_FIXTURES; set MERIDIAN_FIXTURES to their folder"
  # A copy, because the test runs it as a user who cannot enter root's home folder.
  export PGBOUNCER="$WORK/pgbouncer"
  install "$CACHE/tools/pgbouncer/pgbouncer" "$PGBOUNCER"

  # The README's test command.
  without_warnings with_clippy cargo test --workspace

  # Ignored by default because it is slow.
  with_clippy cargo test --workspace --test it -- --ignored --exact recovery::a_used_up_range_is_renewed \
    >"$WORK/renewal.log" 2>&1 || fail_with_log "$WORK/renewal.log" 'the range renewal test failed'
  grep 'a_used_up_range_is_renewed \.\.\. ok' "$WORK/renewal.log" || fail 'the range renewal test did not run'
}
