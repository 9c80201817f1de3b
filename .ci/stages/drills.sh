# shellcheck shell=bash
stage busy 'the short form of scenarios/drills, on real processes'
needs postgres debug

run() {
  # The stage "measured-drills" runs overload, secrets-rotation and shards-move-in-switchover on the optimised
  # binary; the six debug processes of the last one overload two cores. noisy-namespace gates only in
  # simulated time: it limits the slowest single call, which one stall of a shared machine exceeds.
  printf '%s\n' scenarios/drills/*.toml \
    | grep -vE '/(overload|noisy-namespace|secrets-rotation|shards-move-in-switchover)\.toml' \
    | for_each_line "$DEBUG_BIN" drill run --short --out "$WORK"
}
