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

add_stage 10-base core 70 'stat --format="mtime %y" .ci/run; [ ! -e stray ]; touch stray'
add_stage 20-a heavy 15 true 'covers a.txt'
add_stage 21-b heavy 15 true 'covers b.txt'
commit
# Stage a outlasts the deadline of this copy, and stage b does not fit its budget.
add_stage 20-a heavy 0 'sleep 60' 'covers a.txt'
echo 'BUDGET=8 DEADLINE=9' >>.ci/plan.sh
commit
check 0 '' '^base .*passed' '^a .*out of time$' '^did not run: b$'
mtime=$(grep -o '^mtime [^+]*' "$HOME/out")
check 0 list '^base .* yes +20[0-9-]+ ' '^a .* never '
cp "$ci/plan.sh" .ci/
add_stage 20-a heavy 15 true 'covers a.txt'

# The real clock decides: the core stage takes far less than its declared minutes. Changed files go first.
commit
touch b.txt && commit
check 0 '' '^did not run: none$' "^$mtime"
[ "$(grep -oE '^== [ab]: passed' "$HOME/out" | xargs)" = '== b: passed == a: passed' ]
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

# A failure before the deadline fails the default run.
check 1 '' '^failed: a '

# A stage does not wait for a background build that it does not need.
echo 'need_release() { sleep 600; }' >>.ci/needs.sh
add_stage 09-waits core 1 true overlaps_builds
add_stage 20-a heavy 99 true 'needs release' && commit
rm -r "$HOME/.cache/meridian/record"
check 0 '' '^building in the background: release$' '^did not run: a$' '^total +0\.'
echo 'the runner passed its tests'
