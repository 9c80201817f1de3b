# shellcheck shell=bash
stage computes 'in simulated time: the seeds that once failed, one seed of each drill, and a few random drills'
needs optimised

# Prints a file and a seed for each run. `cargo xtask soak` searches for new failures.
replays() {
  awk '/^[^#]/ { print "scenarios/" $1 ".toml --seed " $2 }' scenarios/seeds.txt
  # The excluded drills need real certificates or real CPU time.
  printf '%s --seed 1\n' scenarios/{drills,simulated,field}/*.toml | grep -vE '/(certificate-rotation|secrets-rotation|overload)\.toml'
}

# Prints the summary of a run that passes, and the whole report of any other.
replay() {
  local report
  report=$("$OPTIMISED_BIN" drill run --simulate --out "$WORK" "$@" 2>&1) || { echo "$report" && return 1; }
  tail -n 1 <<<"$report"
}

run() {
  local status=0
  export -f replay
  replays | sort -u | xargs -L 1 -P "$(nproc)" bash -c 'replay "$@"' bash || status=$?
  "$OPTIMISED_BIN" drill random --seed 24 --seeds 8 --out "$WORK"
  return "$status"
}
