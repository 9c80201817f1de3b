# shellcheck shell=bash
stage waits 'the store tests on Cassandra 4.1 and 5.0'
needs cassandra cassandra-tests

run() {
  local version
  for version in 4.1.10 5.0.9; do
    with_cassandra "$PYTHON" -m scenarios.cassandra.run --version "$version" store \
      cargo test --locked -p schema-cassandra --features driver --lib -- --include-ignored --test-threads 1 \
      >"$WORK/store.log" 2>&1 || fail_with_log "$WORK/store.log" "the store tests failed on $version"
    grep 'tests::conforms \.\.\. ok' "$WORK/store.log" || fail 'the store tests did not run'
  done
}
