#!/usr/bin/env bash
# Tests the planner with the real stage declarations and a fake clock, on which every stage and
# need takes its declared time. A failure usually means that a stage must be split or shortened.
set -euo pipefail
CI_DIR=$(cd "$(dirname "$0")/.." && pwd)
CACHE=$(mktemp -d)
trap 'rm -rf "$CACHE"' EXIT
# shellcheck source=.ci/plan.sh
source "$CI_DIR/plan.sh"
load_stages
mapfile -t core < <(of_kind core)
mapfile -t heavy < <(of_kind heavy)

fail() { echo "error: $*" >&2 && exit 1; }

# The fake repository: `changed` is a folder that every commit changes, or `everything`.
commits=0 changed=nothing
commit_count() { echo "$commits"; }
changed_recently() { [ "$changed" = everything ] || [[ " ${COVERS[$1]} " == *" $changed "* ]]; }

declare -A last_run
run=0
fake_stage() {
  local need
  forecast_stage "$1"
  for need in ${NEEDS[$1]:-}; do [ -e "$RECORD/needs/$need" ] || record_need "$need"; done
  echo "$((run * 86400 + CLOCK)) ${DURATION[$1]}" >"$RECORD/passes/$1"
  last_run[$1]=$run
  [ "${KIND[$1]}" = core ] || chosen+=("$1")
}

fake_run() {
  CLOCK=0 chosen=() run=$((run + 1)) commits=$((commits + 7))
  load_record
  default_run fake_stage CLOCK
  [ "$CLOCK" -le "$BUDGET" ] || fail "a run took $((CLOCK / 60)) minutes: ${chosen[*]}"
}

new_machine() {
  rm -rf "$RECORD"
  mkdir -p "$RECORD/passes"
}

# The state after `.ci/run all`.
warm_machine() {
  local name
  new_machine
  load_record
  CLOCK=0 run=$((run + 1))
  for name in "${STAGES[@]}"; do fake_stage "$name"; done
}

new_machine
load_record
estimate "${core[@]}"
[ "$ESTIMATE" -le "$CORE_BUDGET" ] || fail "the core stages take $((ESTIMATE / 60)) minutes on a new machine"
echo "the core stages take $((ESTIMATE / 60)) minutes on a new machine"

# New machines choose different stages for different commits, and a covering stage first.
firsts=$(for _ in 1 2 3 4 5 6; do new_machine && fake_run && echo "${chosen[0]}"; done | sort -u | wc -l)
[ "$firsts" -ge 3 ] || fail "six new machines started with only $firsts different heavy stages"
changed=scenarios/sdk
new_machine && fake_run
[ "${chosen[0]}" = sdk ] || fail "a new machine ran ${chosen[*]} after a change of $changed"

# So does a warm machine, also if the covering stage has just passed.
warm_machine
record_pass sdk $(((run + 1) * 86400)) 60
fake_run
[ "${chosen[0]}" = sdk ] || fail "a warm machine ran ${chosen[*]} after a change of $changed"

# A need counts its cold cost until it is cached, and a measured duration replaces the declared one.
record_pass compat 1 30
load_record
estimate compat
warm=$ESTIMATE
[ "${DURATION[compat]}" -eq 30 ] || fail 'the measured duration was ignored'
rm "$RECORD/needs/temporal-server"
estimate compat
[ $((ESTIMATE - warm)) -eq $((COST_COLD[temporal-server] * 60)) ] || fail 'the cold cost was ignored'

# A machine that starts new gets to every stage.
changed=everything last_run=()
new_machine
for _ in $(seq $((2 * ROTATION))); do fake_run; done
for name in "${heavy[@]}"; do
  [ -n "${last_run[$name]:-}" ] || fail "a machine that starts new does not get to stage $name"
done

# No stage starves, whichever files keep changing.
for changed in everything nothing cluster/frontend replication schema; do
  warm_machine
  for _ in $(seq $((3 * ROTATION))); do
    fake_run
    for name in "${heavy[@]}"; do
      [ $((run - last_run[$name])) -lt "$ROTATION" ] ||
        fail "stage $name was in none of $ROTATION runs that changed $changed"
    done
  done
done
echo 'the planner passed its tests'
