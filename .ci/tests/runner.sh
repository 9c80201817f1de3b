#!/usr/bin/env bash
# Tests .ci/run on a throwaway repository with made-up stages.
set -euo pipefail
ci=$(cd "$(dirname "$0")/.." && pwd)
HOME=$(mktemp -d)
trap 'rm -rf "$HOME"' EXIT
export HOME TMPDIR=$HOME
mkdir -p "$HOME/repo/.ci/stages"
cd "$HOME/repo"
cp "$ci"/{run,plan.sh,stage.sh,needs.sh} .ci/
git init --quiet --initial-branch=main

# add_stage FILE KIND MINUTES BODY [DECLARATION]
add_stage() { printf 'stage %s %s about\n%s\nrun() { %s; }\n' "$2" "$3" "${5:-}" "$4" >".ci/stages/$1.sh"; }

# Commits one day after the previous commit, so only this commit's changes are recent.
day=10
commit() {
  git add --all
  GIT_COMMITTER_DATE="2030-01-$((day += 1))T00:00:00Z" git -c user.name=test -c user.email=test@example.com \
    commit --quiet --allow-empty --message test
}

# check EXIT_CODE 'ARGUMENTS' PATTERN...
check() {
  local status=0 arguments pattern
  read -ra arguments <<<"$2"
  bash .ci/run "${arguments[@]}" >"$HOME/out" 2>&1 || status=$?
  for pattern in "${@:3}"; do
    [ "$status" = "$1" ] && grep -qE -- "$pattern" "$HOME/out" && continue
    cat "$HOME/out"
    echo "error: '.ci/run $2' exited with $status; expected $1 and a line that matches: $pattern"
    exit 1
  done
}

add_stage 10-base core 40 'stat --format="mtime %y" .ci/run; [ ! -e stray ]; touch stray'
add_stage 20-a heavy 15 true 'covers a.txt'
add_stage 21-b heavy 15 true 'covers b.txt'
commit
# Only one heavy stage fits the budget. They alternate, whether both changed or neither.
check 0 '' 'stages: base b$' '^did not run: a$'
mtime=$(grep -o '^mtime [^+]*' "$HOME/out")
commit
check 0 '' 'stages: base a$' '^did not run: b$' "^$mtime"
touch a.txt && commit
check 0 '' 'stages: base a$'
check 0 all '^did not run: none$'
check 0 b '^did not run: base a$'
check 2 c "unknown stage 'c'"

# A failing command fails its stage and the run, and later stages still run.
add_stage 20-a heavy 15 'false; true' && commit
check 1 all '^a .*FAILED' '^b .*passed' '^failed: a '
add_stage 20-a heavy 15 'printf "false\ntrue\n" | for_each_line env' && commit
check 1 a '^error: failed: false;'
add_stage 20-a heavy 15 'start_up sh -c "echo Ctrl-C; exec sleep 60"; false' && commit
check 1 a '^failed: a '

check 0 list '^base +core +40 +yes'
add_stage 22-long heavy 21 true
check 1 list 'stage long does not fit'
add_stage 22-long heavy 1 true 'cost slow 0 40; needs slow'
check 1 list 'stage long does not fit'
echo 'the runner passed its tests'
