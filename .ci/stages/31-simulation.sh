# shellcheck shell=bash
stage core 5 'all drills and random ones in simulated time, with fixed seeds'
needs assertions

run() {
  local drills
  # The excluded drills need real certificates or real CPU time.
  mapfile -t drills < <(printf '%s\n' scenarios/{drills,simulated}/*.toml \
    | grep -vE '/(certificate-rotation|secrets-rotation|overload)\.toml')
  "$ASSERTIONS_BIN" drill run "${drills[@]}" --simulate --seeds 4 --out "$WORK"
  "$ASSERTIONS_BIN" drill run scenarios/field/*.toml --simulate --seeds 5 --out "$WORK"
  "$ASSERTIONS_BIN" drill random --seed 24 --seeds 16 --out "$WORK"
  awk '/^[^#]/ { print "scenarios/" $1 ".toml --seed " $2 }' scenarios/seeds.txt \
    | xargs -L 1 -P "$(nproc)" "$ASSERTIONS_BIN" drill run --simulate --out "$WORK"
}
