# shellcheck shell=bash
stage computes '210,000 malformed requests, and malformed files'
needs tests

# fuzz simulated|sqlite|parser SEED INPUTS
fuzz() {
  echo "$1, seed $2, $3 inputs"
  MERIDIAN_FUZZ_SEED=$2 MERIDIAN_FUZZ_INPUTS=$3 "$FUZZER" --include-ignored "$1" >"$WORK/seed-$2.log" 2>&1 \
    || fail_with_log "$WORK/seed-$2.log" "the fuzzer failed with seed $2"
  grep -q 'test result: ok\. [1-9]' "$WORK/seed-$2.log" || fail "no fuzz test matches '$1'"
}

run() {
  local seed job jobs=()
  FUZZER=$(with_clippy cargo test --workspace --test fuzz --no-run 2>&1 | sed -n 's|.*Executable tests/fuzz/main.rs (\(.*\))$|\1|p')
  # On the simulated server the seed reproduces a failure.
  for seed in 10 20 30 40 50 60 70 80; do
    fuzz simulated "$seed" 25000 &
    jobs+=($!)
  done
  for job in "${jobs[@]}"; do wait "$job"; done
  fuzz sqlite 90 10000
  fuzz parser 100 20000
}
