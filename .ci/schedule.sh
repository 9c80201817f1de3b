#!/usr/bin/env bash
# Runs the given stages, and reports the time that each took. A stage's kind decides what runs beside it:
#   waits     It mostly waits for servers. It shares the machine with another waiting stage.
#   busy      It has deadlines and often needs every core. No waiting or busy stage runs beside it.
#   computes  It has no deadline in real time. Like the needs, it uses the CPU that is left over.
#   alone     It measures speed. Nothing runs beside it.
set -euo pipefail
CI_DIR=$PWD/.ci
# shellcheck source=.ci/catalog.sh
source "$CI_DIR/catalog.sh"

# A waiting stage with unoptimised servers takes most of a core at its peak.
WAITING_STAGES_MAX=2
REPEATED_LINES=40

# of_kind PATTERN STAGE...
of_kind() {
  local name
  for name in "${@:2}"; do
    if [[ ${KIND[$name]} =~ $1 ]]; then echo "$name"; fi
  done
}

# Runs the needs of this stage that this run has not attempted yet.
prepare() {
  local need
  for need in ${NEEDS[$1]:-}; do
    [ -d "$OUT/need-$need" ] || nice -n 19 bash .ci/job.sh need "$need"
  done
}

# Does the builds, installs and computing, one at a time, because each takes every core or a
# lock. Writes the name of each waiting or busy stage to file descriptor 3 once its needs are ready.
build_and_compute() {
  local name
  for name in $(of_kind 'waits|busy' "$@"); do
    prepare "$name" 3>&-
    echo "$name" >&3
  done
  exec 3>&-
  for name in $(of_kind computes "$@"); do
    prepare "$name"
    nice -n 19 bash .ci/job.sh stage "$name"
  done
  for name in $(of_kind alone "$@"); do prepare "$name"; done
}

run_stages() {
  local name
  { build_and_compute "$@" 3>&1 >&4 | xargs -r -L 1 -P "$WAITING_STAGES_MAX" bash .ci/job.sh stage; } 4>&1
  for name in $(of_kind alone "$@"); do bash .ci/job.sh stage "$name"; done
}

# Repeats the end of each failed job's log, because readers often get only the end of the output.
repeat_failures() {
  local job result
  while IFS=$'\t' read -r job result _; do
    # A stage whose need failed has no log.
    if [ "$result" != passed ] && [ -s "$OUT/$job.log" ]; then
      printf '\n== last lines of %s: %s\n' "$job" "$result"
      tail -n "$REPEATED_LINES" "$OUT/$job.log"
    fi
  done <"$OUT/results"
}

# Prints the table of results. Fails unless each of these stages has recorded a pass.
report() {
  local name failed=()
  awk -F '\t' -v elapsed="$SECONDS" '
    BEGIN { printf "\n%-26s %8s %8s  %s\n", "JOB", "WALL (s)", "CPU (s)", "RESULT" }
    { printf "%-26s %8d %8d  %s\n", $1, $3, $4 + $5, $2; cpu += $4 + $5 }
    END { printf "%-26s %8d %8d  %.1f minutes\n\n", "total", elapsed, cpu, elapsed / 60 }
  ' "$OUT/results"
  for name in "$@"; do
    grep -qP "^$name\tpassed\t" "$OUT/results" || failed+=("$name")
  done
  echo "stages: $(($# - ${#failed[@]})) passed, ${#failed[@]} failed"
  [ ${#failed[@]} -eq 0 ] || { echo "failed: ${failed[*]} (logs and reports are in $OUT)" && return 1; }
}

load_catalog
# Not under $CACHE: drills run PostgreSQL as another user, who cannot enter root's home folder.
OUT=$(mktemp -d -t meridian-ci.XXXXXX)
export OUT
chmod 755 "$OUT"
: >"$OUT/results"
echo "commit $(git rev-parse --short HEAD); stages: $*; logs: $OUT"

# Job control gives the jobs a process group, so that one signal reaches all of them. They do not
# inherit the lock on the clone (descriptor 9), which a stray server would otherwise keep.
set -m
run_stages "$@" </dev/null 9>&- &
jobs=$!
set +m
trap 'kill -TERM -- "-$jobs" 2>/dev/null; exit 130' HUP INT TERM
wait "$jobs" || echo "error: the scheduler exited with $?"
repeat_failures
report "$@"
rm -rf "$OUT"
