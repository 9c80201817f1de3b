# shellcheck shell=bash
stage busy 'the tests that cargo test ignores as slow, and a second pass on the weakest store'
needs postgres tests

# run_ignored NAME...: runs these ignored tests, and fails unless each of them has passed.
run_ignored() {
  local name
  with_clippy cargo test --workspace -- --ignored --test-threads 2 "$@" >"$WORK/ignored.log" 2>&1 ||
    fail_with_log "$WORK/ignored.log" 'a slow test failed'
  for name in "$@"; do
    grep -E "^test (.*::)?$name \.\.\. ok$" "$WORK/ignored.log" || fail "the test $name did not run"
  done
}

run() {
  local names
  mapfile -t names < <(git grep -h -A 3 '^ *#\[ignore = "slow' -- '*.rs' | grep -oP '\bfn \K\w+')
  [ ${#names[@]} -eq "$(git grep '^ *#\[ignore = "slow' -- '*.rs' | wc -l)" ] || fail 'cannot find the name of each slow test'
  [ -z "${MERIDIAN_FIXTURES:-}" ] || names+=(recorded_histories_apply_cleanly)
  run_ignored "${names[@]}"

  # The skipped test expects two workflows of different shards in the order of one commit lane.
  MERIDIAN_TEST_STORE=weakest with_clippy cargo test -p cluster-shard -p cluster-history -p replication --test it -- \
    --quiet --skip a_standby_writes_nothing_and_a_failover_wakes_what_was_parked
}
