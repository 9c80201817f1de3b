# shellcheck shell=bash disable=SC2034 # .ci/run and namerefs read the arrays
# Reads the declarations in .ci/stages/ and chooses the heavy stages of the default run.
# Declarations are in minutes, and everything else is in seconds.

# A heavy stage starts only if it should end within the budget, and is stopped at the deadline.
BUDGET=$((75 * 60))
DEADLINE=$((80 * 60))
# The limit for the core stages on a new machine.
CORE_BUDGET=$((65 * 60))
# Every heavy stage gets its turn within this many runs on a warm machine.
ROTATION=4
# A file counts as changed if a commit touched it within this many seconds before HEAD.
RECENT_SECONDS=$((4 * 3600))

# What this machine has done: `needs/NEED` exists once the need is cached, and `passes/STAGE` holds
# the time and the duration of the last pass.
RECORD="$CACHE/record"

STAGES=()
declare -A KIND MINUTES ABOUT NEEDS COVERS OVERLAPS COST_WARM COST_COLD

# The declarations of a stage file. Each applies to the stage named by $STAGE.
# stage core|heavy MINUTES DESCRIPTION; the minutes exclude the stage's needs.
stage() { KIND[$STAGE]=$1 MINUTES[$STAGE]=$2 ABOUT[$STAGE]=$3; }
# Builds and installs from needs.sh, which are prepared before the stage runs.
needs() { NEEDS[$STAGE]=$*; }
# Files and folders whose change gives a heavy stage priority.
covers() { COVERS[$STAGE]=$*; }
# The stage mostly waits and needs no optimised binary, so those may be built while it runs.
overlaps_builds() { OVERLAPS[$STAGE]=1; }
# cost NEED WARM_MINUTES COLD_MINUTES, in needs.sh.
cost() { COST_WARM[$1]=$2 COST_COLD[$1]=$3; }

load_stages() {
  local file
  # shellcheck source=.ci/needs.sh
  source "$CI_DIR/needs.sh"
  for file in "$CI_DIR"/stages/*.sh; do
    STAGE=$(basename "$file" .sh)
    STAGE=${STAGE#*-}
    STAGES+=("$STAGE")
    # shellcheck source=/dev/null
    source "$file"
    COVERS[$STAGE]+=" .ci/stages/${file##*/}"
  done
}

# Prints the given stages in the order in which they run.
in_order() {
  local name
  for name in "${STAGES[@]}"; do
    if [[ " $* " == *" $name "* ]]; then echo "$name"; fi
  done
}

of_kind() {
  local name
  for name in "${STAGES[@]}"; do
    if [ "${KIND[$name]}" = "$1" ]; then echo "$name"; fi
  done
}

needs_of() {
  local name
  for name in "$@"; do echo "${NEEDS[$name]:-}"; done | xargs -r -n 1 | sort -u
}

record_need() { mkdir -p "$RECORD/needs" && : >"$RECORD/needs/$1"; }
# record_pass STAGE TIME DURATION; the duration excludes the stage's needs.
record_pass() { mkdir -p "$RECORD/passes" && echo "$2 $3" >"$RECORD/passes/$1"; }

declare -A PASSED_AT DURATION STARTED PREPARED
# Starts a run. A measured duration counts up to twice the declared one, so that one slow pass
# cannot exclude a stage from all later runs.
load_record() {
  local name time took
  STARTED=() PREPARED=()
  for name in "${STAGES[@]}"; do
    time='' took=''
    [ ! -s "$RECORD/passes/$name" ] || read -r time took <"$RECORD/passes/$name"
    : "${took:=$((MINUTES[$name] * 60))}"
    PASSED_AT[$name]=${time:-0}
    DURATION[$name]=$((took < MINUTES[$name] * 120 ? took : MINUTES[$name] * 120))
  done
}

# Excludes the stage from later choices, and its needs from later estimates.
mark_started() {
  local need
  STARTED[$1]=1
  for need in ${NEEDS[$1]:-}; do PREPARED[$need]=1; done
}

# estimate STAGE...: sets ESTIMATE to the time that the stages and their needs still take in this run.
estimate() {
  local name need
  local -A stages=() counted=()
  ESTIMATE=0
  for name in "$@"; do
    [ -z "${STARTED[$name]:-}${stages[$name]:-}" ] || continue
    stages[$name]=1
    ESTIMATE=$((ESTIMATE + DURATION[$name]))
    for need in ${NEEDS[$name]:-}; do
      [ -z "${PREPARED[$need]:-}${counted[$need]:-}" ] || continue
      counted[$need]=1
      if [ -e "$RECORD/needs/$need" ]; then
        ESTIMATE=$((ESTIMATE + ${COST_WARM[$need]} * 60))
      else
        ESTIMATE=$((ESTIMATE + ${COST_COLD[$need]} * 60))
      fi
    done
  done
}

# fits NOW STAGE...
fits() { estimate "${@:2}" && [ $(($1 + ESTIMATE)) -le "$BUDGET" ]; }

changed_recently() {
  local since paths
  since=$(($(git log -1 --format=%ct) - RECENT_SECONDS))
  read -ra paths <<<"${COVERS[$1]}"
  [ -n "$(git log -1 --format=%h --since="@$since" -- "${paths[@]}")" ]
}

commit_count() { git rev-list --count HEAD; }

# Sets three lists of heavy stages, each with the oldest pass first:
#   BY_AGE    all of them. The number of commits rotates those that never passed on this machine.
#   COVERING  those whose files changed.
#   DUE       the oldest, up to one run's share of the rotation. Empty until a heavy stage has passed.
rank_heavy_stages() {
  local heavy start name total=0 share=0
  BY_AGE=() COVERING=() DUE=()
  mapfile -t heavy < <(of_kind heavy)
  [ ${#heavy[@]} -gt 0 ] || return 0
  start=$(($(commit_count) % ${#heavy[@]}))
  mapfile -t BY_AGE < <(
    for name in "${heavy[@]:start}" "${heavy[@]:0:start}"; do echo "${PASSED_AT[$name]} $name"; done |
      sort --stable --numeric-sort --key=1,1 | cut -d ' ' -f 2
  )
  for name in "${BY_AGE[@]}"; do
    total=$((total + DURATION[$name]))
    if changed_recently "$name"; then COVERING+=("$name"); fi
  done
  [ "${PASSED_AT[${BY_AGE[-1]}]}" -gt 0 ] || return 0
  for name in "${BY_AGE[@]}"; do
    [ $((share * ROTATION)) -lt "$total" ] || break
    DUE+=("$name")
    share=$((share + DURATION[$name]))
  done
}

# choose_next NOW: sets NEXT to the heavy stage to run now. Fails if no stage fits the budget.
# Covering stages go first, as long as they leave enough time for the due stages.
choose_next() {
  for NEXT in "${COVERING[@]}"; do
    if [ -z "${STARTED[$NEXT]:-}" ] && fits "$1" "$NEXT" "${DUE[@]}"; then return; fi
  done
  for NEXT in "${DUE[@]}" "${COVERING[@]}" "${BY_AGE[@]}"; do
    if [ -z "${STARTED[$NEXT]:-}" ] && fits "$1" "$NEXT"; then return; fi
  done
  return 1
}

# The default run. `$1 STAGE` runs a stage, and `$2` names the variable that holds the elapsed time.
default_run() {
  local name
  for name in $(of_kind core); do
    "$1" "$name"
    mark_started "$name"
  done
  rank_heavy_stages
  while choose_next "${!2}"; do
    "$1" "$NEXT"
    mark_started "$NEXT"
  done
}

# Advances CLOCK instead of running the stage.
forecast_stage() { estimate "$1" && CLOCK=$((CLOCK + ESTIMATE)); }

list_stages() {
  local name runs format='%-16s %-6s %7s  %-8s %-16s  %s\n' passed
  CLOCK=0
  default_run forecast_stage CLOCK
  # shellcheck disable=SC2059 # the header and the rows share the format
  printf "$format" STAGE KIND MINUTES DEFAULT 'LAST PASS' CHECKS
  for name in "${STAGES[@]}"; do
    runs=no passed=never
    [ -z "${STARTED[$name]:-}" ] || runs=yes
    [ "${PASSED_AT[$name]}" -eq 0 ] || printf -v passed '%(%F %R)T' "${PASSED_AT[$name]}"
    # shellcheck disable=SC2059
    printf "$format" "$name" "${KIND[$name]}" $(((DURATION[$name] + 59) / 60)) "$runs" "$passed" "${ABOUT[$name]}"
  done
  printf '\nWith builds and installs, the default run should take %d of its %d minutes on this machine.\n' \
    $((CLOCK / 60)) $((BUDGET / 60))
}
