# shellcheck shell=bash
stage busy 'cargo test --workspace, without compiler or clippy warnings'
needs postgres pgbouncer systemd tests

run() {
  # A copy, because the test runs it as a user who cannot enter root's home folder.
  export PGBOUNCER="$WORK/pgbouncer"
  install "$CACHE/tools/pgbouncer/pgbouncer" "$PGBOUNCER"

  # The README's test command.
  without_warnings with_clippy cargo test --workspace
}
