# shellcheck shell=bash
stage waits 'the store tests on MySQL and MariaDB, and the Python SDK on MySQL'
needs mysql mariadb postgres tests python

store_tests() {
  MYSQLD=$1 with_clippy cargo test --workspace --test it -- --ignored mysql:: >"$WORK/store.log" 2>&1 \
    || fail_with_log "$WORK/store.log" "the store tests failed on $1"
  grep 'conforms_and_survives_failures \.\.\. ok' "$WORK/store.log" || fail 'the store tests did not run'
}

run() {
  store_tests "$(command -v mysqld)"
  store_tests /usr/sbin/mariadbd
  MERIDIAN_BIN=$DEBUG_BIN with_log "$PYTHON" -m scenarios.mysql.run smoke
}
