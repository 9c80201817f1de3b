# shellcheck shell=bash
stage core 6 'the short form of scenarios/drills, on real processes'
needs postgres debug
overlaps_builds

run() {
  # The stage "measured-drills" runs the excluded drills on the optimised binary.
  printf '%s\n' scenarios/drills/*.toml | grep -vE '/(overload|noisy-namespace|secrets-rotation)\.toml' \
    | for_each_line "$DEBUG_BIN" drill run --short --out "$WORK"
}
