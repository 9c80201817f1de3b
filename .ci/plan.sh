# shellcheck shell=bash disable=SC2034 # .ci/run and namerefs read the arrays
# Reads the declarations in .ci/stages/ and selects the stages of the default run.

# Minutes that the default run may take with full caches, and on a new machine.
BUDGET_WARM=60
BUDGET_COLD=80
# A file counts as changed if a commit touched it within this many seconds before HEAD.
RECENT_SECONDS=$((4 * 3600))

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

# estimate warm|cold STAGE...: minutes for the stages and their needs. A shared need counts once.
estimate() {
  local -n costs="COST_${1^^}"
  local total=0 name
  shift
  for name in "$@"; do total=$((total + ${MINUTES[$name]})); done
  for name in $(needs_of "$@"); do total=$((total + ${costs[$name]})); done
  echo "$total"
}

fits_budget() {
  [ "$(estimate warm "$@")" -le "$BUDGET_WARM" ] && [ "$(estimate cold "$@")" -le "$BUDGET_COLD" ]
}

changed_recently() {
  local since paths
  since=$(($(git log -1 --format=%ct) - RECENT_SECONDS))
  read -ra paths <<<"${COVERS[$1]}"
  [ -n "$(git log -1 --format=%h --since="@$since" -- "${paths[@]}")" ]
}

# Prints the heavy stages by priority: those with recent changes first. The number of commits rotates
# the order within both groups, so every stage gets its turn even if all files change all the time.
heavy_by_priority() {
  local heavy start name changed=() unchanged=()
  mapfile -t heavy < <(of_kind heavy)
  [ ${#heavy[@]} -gt 0 ] || return 0
  start=$(($(git rev-list --count HEAD) % ${#heavy[@]}))
  for name in "${heavy[@]:start}" "${heavy[@]:0:start}"; do
    if changed_recently "$name"; then changed+=("$name"); else unchanged+=("$name"); fi
  done
  printf '%s\n' "${changed[@]}" "${unchanged[@]}"
}

# The selection depends only on the commit, never on the state of the caches.
default_stages() {
  local chosen name
  mapfile -t chosen < <(of_kind core)
  for name in $(heavy_by_priority); do
    if fits_budget "${chosen[@]}" "$name"; then chosen+=("$name"); fi
  done
  in_order "${chosen[@]}"
}

# Fails if a stage could never be part of a default run.
list_stages() {
  local core chosen name runs status=0 format='%-16s %-6s %7s  %-8s %s\n'
  mapfile -t core < <(of_kind core)
  mapfile -t chosen < <(default_stages)
  # shellcheck disable=SC2059 # the header and the rows share the format
  printf "$format" STAGE KIND MINUTES DEFAULT CHECKS
  for name in "${STAGES[@]}"; do
    runs=no
    [[ " ${chosen[*]} " != *" $name "* ]] || runs=yes
    # shellcheck disable=SC2059
    printf "$format" "$name" "${KIND[$name]}" "${MINUTES[$name]}" "$runs" "${ABOUT[$name]}"
  done
  printf '\nWith builds and installs, the default run takes about %d minutes warm (budget %d) and %d cold (budget %d).\n' \
    "$(estimate warm "${chosen[@]}")" "$BUDGET_WARM" "$(estimate cold "${chosen[@]}")" "$BUDGET_COLD"
  fits_budget "${core[@]}" || { echo 'error: the core stages exceed the budget' >&2 && return 1; }
  for name in $(of_kind heavy); do
    fits_budget "${core[@]}" "$name" && continue
    echo "error: stage $name does not fit the budget beside the core stages; split or shorten it" >&2
    status=1
  done
  return "$status"
}
