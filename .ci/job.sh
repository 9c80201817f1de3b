#!/usr/bin/env bash
# `job.sh need|stage NAME` runs one need or stage under a time limit, and appends a line to
# $OUT/results: name, result, and the wall, user and system seconds. It exits with 0 if it did so.
set -euo pipefail
CI_DIR=$PWD/.ci
# shellcheck source=.ci/catalog.sh
source "$CI_DIR/catalog.sh"

# Stops a job that hangs. The longest healthy job is a build that gets only the spare CPU.
JOB_SECONDS_MAX=$((50 * 60))

# record RESULT TIMES
record() {
  printf '%s\t%s\t%s\n' "$job" "$1" "$2" >>"$OUT/results"
  echo "== $job: $1"
}

# Prints the job's latest line once a minute.
show_progress() {
  local minutes=0
  # `read` waits without a child process, which would outlive this one.
  until read -r -t 60 <> <(:); do
    echo "   $job, minute $((minutes += 1)): $(tail -n 1 "$WORK.log" | cut -c 1-100)"
  done
}

# Runs a command, and then stops every process that it left behind.
supervise() {
  local status=0
  # `timeout` starts a process group. The shell starts background jobs with SIGINT ignored, and stages
  # stop servers with that signal, so `env` restores it.
  timeout --verbose --kill-after=30 "$JOB_SECONDS_MAX" env --default-signal "$@" </dev/null >"$WORK.log" 2>&1 8>&- &
  group=$!
  show_progress 8>&- &
  progress=$!
  trap 'kill -TERM -- "-$group" "$progress" 2>/dev/null; exit 130' TERM
  wait "$group" || status=$?
  kill -TERM -- "-$group" "$progress" 2>/dev/null || true
  return "$status"
}

# Waits until the stage may start. A stage holds the turnstile while it waits, so that later stages
# cannot overtake a busy one. The lock on the cores ends with this process.
# take_cores --shared|--exclusive
take_cores() {
  exec 8>"$OUT/cores.lock"
  { flock 7 && flock "$1" 8; } 7>"$OUT/turnstile.lock"
}

command=(bash .ci/stage.sh "$@")
if [ "$1" = need ]; then
  job="need-$2"
  printf '== %s: started at %(%T)T\n' "$job"
else
  job=$2
  load_stage "$job"
  for need in ${NEEDS[$job]:-}; do
    grep -qP "^need-$need\tpassed\t" "$OUT/results" || { record "FAILED (needs $need)" '' && exit; }
  done
  case ${KIND[$job]} in
    busy) take_cores --exclusive ;;
    waits)
      take_cores --shared
      # Waiting stages use the same ports, so each gets a network with only a loopback device.
      command=(unshare --net bash -c 'ip link set lo up && exec "$@"' bash "${command[@]}")
      ;;
  esac
  printf '== %s: started at %(%T)T (%s)\n' "$job" -1 "${ABOUT[$job]}"
fi

export WORK="$OUT/$job"
mkdir "$WORK"
result=passed
TIMEFORMAT=$'%R\t%U\t%S'
{ time supervise "${command[@]}" || result="FAILED (exit code $?)"; } 2>"$WORK.time"
# The output is printed in one piece, to keep the lines of different jobs apart.
[ ! -s "$WORK.log" ] || { flock 7 && printf '\n== output of %s\n' "$job" && cat "$WORK.log"; } 7>"$OUT/output.lock"
record "$result" "$(grep $'\t' "$WORK.time")"
