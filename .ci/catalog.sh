# shellcheck shell=bash disable=SC2034 # the scripts that source this file read the arrays
# Reads the stages from .ci/stages/ and their grouping from .ci/slices.

SLICES_MAX=6

# The names of the slices, in order.
SLICES=()
# The stages of each slice, of `base` and of `release`.
declare -A STAGES_OF=()
# By stage.
declare -A KIND=() ABOUT=() NEEDS=()

# A stage file calls these two, which apply to the stage named by $STAGE.
# stage waits|busy|computes|alone DESCRIPTION; schedule.sh explains the kinds.
stage() {
  KIND[$STAGE]=$1
  ABOUT[$STAGE]=$2
  NEEDS[$STAGE]=
  # `ip` sets up the stage's network namespace.
  [ "$1" != waits ] || needs iproute
}
# needs NEED...: the builds and installs from needs.sh that must succeed before the stage runs.
needs() { NEEDS[$STAGE]+=" $*"; }

load_stage() {
  STAGE=$1
  # shellcheck source=/dev/null
  source "$CI_DIR/stages/$1.sh"
}

load_catalog() {
  local file name stages
  for file in "$CI_DIR"/stages/*.sh; do load_stage "$(basename "$file" .sh)"; done
  while read -r name stages; do
    [[ $name =~ ^(base|release)$ ]] || SLICES+=("$name")
    STAGES_OF[$name]=$stages
  done < <(tr -d '\r' <"$CI_DIR/slices" | grep -vE '^\s*(#|$)')
  CURRENT_SLICE=$(tr -d '[:space:]' <"$CI_DIR/current-slice")
}

is_stage() { [ -n "$1" ] && [ -n "${KIND[$1]:-}" ]; }
is_slice() { [ -n "$1" ] && [ -n "${STAGES_OF[$1]:-}" ] && [[ " ${SLICES[*]} " == *" $1 "* ]]; }

# Prints each mistake that would keep a stage from running, one on each line.
catalog_errors() {
  local file name need count listed
  listed=$(xargs -n 1 <<<"${STAGES_OF[*]}")
  for file in "$CI_DIR"/stages/*.sh; do
    name=$(basename "$file" .sh)
    count=$(grep -cxF -- "$name" <<<"$listed" || true)
    [ "$count" -eq 1 ] || echo ".ci/slices lists stage '$name' $count times; list it once"
    [[ ${KIND[$name]:-} =~ ^(waits|busy|computes|alone)$ ]] || echo "stage '$name' must declare its kind: waits, busy, computes or alone"
    for need in ${NEEDS[$name]:-}; do
      grep -q "^need_${need//-/_}()" "$CI_DIR/needs.sh" || echo "stage '$name' needs '$need', which .ci/needs.sh does not define"
    done
  done
  for name in $listed; do
    [ -f "$CI_DIR/stages/$name.sh" ] || echo ".ci/slices lists '$name', but .ci/stages/$name.sh does not exist"
  done
  for name in base release; do
    [ -n "${STAGES_OF[$name]:-}" ] || echo ".ci/slices has no line '$name'"
  done
  [ ${#SLICES[@]} -le "$SLICES_MAX" ] || echo ".ci/slices has more than $SLICES_MAX slices"
  is_slice "$CURRENT_SLICE" || echo ".ci/current-slice names '$CURRENT_SLICE'; expected one of: ${SLICES[*]}"
}

next_slice() {
  local index
  for index in "${!SLICES[@]}"; do
    if [ "${SLICES[index]}" = "$CURRENT_SLICE" ]; then echo "${SLICES[(index + 1) % ${#SLICES[@]}]}"; fi
  done
}

list_stages() {
  local slice name
  for slice in base "${SLICES[@]}" release; do
    if [ "$slice" = "$CURRENT_SLICE" ]; then echo "$slice (current)"; else echo "$slice"; fi
    for name in ${STAGES_OF[$slice]}; do printf '  %-17s %-9s %s\n' "$name" "${KIND[$name]}" "${ABOUT[$name]}"; done
  done
}
