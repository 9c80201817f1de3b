#!/usr/bin/env bash
# Tests .ci/run on a throwaway repository with made-up stages.
# shellcheck disable=SC2016 # the stages expand their own variables
set -euo pipefail
ci=$(cd "$(dirname "$0")/.." && pwd)

# Every stage of this repository is on exactly one line of .ci/slices.
diff <(bash "$ci/run" list | awk '/^ / { print $1 }' | sort) <(basename --suffix=.sh "$ci"/stages/* | sort)

# The GitHub workflow runs every slice, with the Rust release that Cargo.toml requires.
# The exception is `kubernetes`: its node needs cgroup v1, and hosted runners have v2.
diff <(sed -n 's/^ *- slice //p' "$ci/../.github/workflows/ci.yml") <(bash "$ci/run" list | awk '/^[a-z]/ { print $1 }' | grep -vxE 'base|release|kubernetes')
rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' "$ci/../Cargo.toml")
[ "$(grep -ho 'image: rust:[0-9]*\.[0-9]*' "$ci"/../.github/workflows/*.yml | sort -u)" = "image: rust:$rust" ]

home=$(mktemp -d)
trap 'rm -rf "$home"' EXIT
export HOME=$home TMPDIR=$home
# The run that has started this test has set it.
unset MERIDIAN_PACKAGES
mkdir -p "$home/repo/.ci/stages"
cd "$home/repo"
cp "$ci"/{run,*.sh} .ci/
git init --quiet --initial-branch=main

# add_stage NAME KIND BODY [NEEDS]
add_stage() { printf 'stage %s about\nneeds %s\nrun() { %s; }\n' "$2" "${4:-}" "$3" >".ci/stages/$1.sh"; }

commit() {
  git add --all
  git -c user.name=test -c user.email=test@example.com commit --quiet --allow-empty --message test
}

# check EXIT_CODE 'ARGUMENTS' PATTERN...
check() {
  local status=0 arguments pattern
  read -ra arguments <<<"$2"
  bash .ci/run "${arguments[@]}" >"$home/out" 2>&1 || status=$?
  for pattern in "${@:3}"; do
    [ "$status" = "$1" ] && grep -qE -- "$pattern" "$home/out" && continue
    cat "$home/out"
    echo "error: '.ci/run $2' exited with $status; expected $1 and a line that matches: $pattern"
    exit 1
  done
}

await_file() { timeout 60 sh -c 'until [ -s "$0" ]; do sleep 0.1; done' "$1"; }
export -f await_file

add_stage always alone 'stat --format="mtime %y" .ci/run; [ ! -e stray ]; touch stray'
for name in a b c; do add_stage "$name" waits true; done
add_stage packaged alone 'echo "packages in $MERIDIAN_PACKAGES"'
printf 'base always\nfirst a\nsecond b c\nrelease packaged\n' >.ci/slices
echo first >.ci/current-slice
commit

# A run has the base and the committed slice. The clone is clean, and keeps the times of its files.
check 0 '' '^always +[0-9]+ +[0-9]+ +passed' '^a .*passed' '^stages: 2 passed'
mtime=$(grep -o '^mtime [^+]*' "$home/out")
check 0 advance 'now second'
check 0 '' 'stages: always a;' '^warning: uncommitted'
commit
check 0 '' 'stages: always b c;' "^$mtime"
rm -r "$home/.cache"
check 0 '' 'stages: always b c;'
check 0 'slice first' 'stages: always a;'
check 0 advance 'now first'
check 0 all '^stages: 4 passed'
check 0 base 'stages: always;'
check 0 release 'stages: packaged;' "^packages in $(pwd -P)/target/packages$"
check 2 'slice release' "unknown slice 'release'"
check 0 'b b' '^stages: 1 passed'
check 2 d "unknown stage 'd'"
check 2 'slice third' "unknown slice 'third'"

# A stage that could never run fails every command.
add_stage d heavy true nothing
check 1 '' "lists stage 'd' 0 times" "'d' must declare its kind" "'d' needs 'nothing'"
rm .ci/stages/d.sh
echo 'third a d' >>.ci/slices
check 1 list "lists stage 'a' 2 times" 'stages/d.sh does not exist'
git checkout --quiet .ci/slices

# A failing command fails its stage and the run. Later stages still run, and the slice runs again.
add_stage a waits 'false; true' && commit
check 1 all '^a .*FAILED' '^b .*passed' '^failed: a '
check 1 '' '^failed: a '
add_stage a computes 'printf "false\ntrue\n" | for_each_line env' && commit
check 1 a '^error: failed: false;'

# A need runs once. Its failure fails only the stages that have the need.
echo 'need_broken() { echo attempt >>"$HOME/attempts"; false; true; }' >>.ci/needs.sh
add_stage a waits true broken
add_stage b alone true broken && commit
check 1 'a b c' '^a .*FAILED \(needs broken' '^c .*passed' '^failed: a b '
[ "$(<"$home/attempts")" = attempt ]

# The last 40 lines of each failed stage or need come directly before the table.
echo 'need_noisy() { echo "no compiler"; false; }' >>.ci/needs.sh
add_stage a alone 'seq 100; exit 3'
add_stage b alone true noisy && commit
check 1 'a b always' '^failed: a b '
diff <(sed -n '/^JOB /q; /^== last lines/,$p' "$home/out") - <<EXPECTED
== last lines of need-noisy: FAILED (exit code 1)
no compiler

== last lines of a: FAILED (exit code 3)
$(seq 61 100)

EXPECTED

# Two waiting stages and a build all run at the same time, each in another network. The stage that
# runs alone starts after them.
meet() {
  local name
  readlink /proc/self/ns/net >"$HOME/net-$1"
  for name in a b build; do await_file "$HOME/net-$name"; done
}
export -f meet
echo 'need_build() { meet build; }' >>.ci/needs.sh
add_stage a waits 'meet a; sleep 1; touch "$HOME/a-ended"'
add_stage b waits 'meet b; ip address show lo | grep 127.0.0.1'
add_stage c alone '[ -e "$HOME/a-ended" ]' build && commit
check 0 'c a b' '^stages: 3 passed' '^a +[1-9]'
[ "$(sort -u "$home"/net-* | wc -l)" -eq 3 ]

# No waiting stage runs beside a busy one.
add_stage a waits 'flock --nonblock --shared "$HOME/cpu" sleep 1'
add_stage b busy 'flock --nonblock "$HOME/cpu" sleep 1'
cp .ci/stages/{a,c}.sh && commit
check 0 'a b c' '^stages: 3 passed'

# Neither a failed stage nor an interrupted run leaves a server behind. The server holds a lock.
server='flock "$HOME/server" sh -c "echo Ctrl-C | tee $HOME/started; sleep 600"'
add_stage a waits "start_up $server; false"
add_stage b waits "$server" && commit
check 1 a '^failed: a '
flock --timeout 60 "$home/server" rm "$home/started"
bash .ci/run b >"$home/out" 2>&1 &
await_file "$home/started"
kill -TERM $!
flock --timeout 60 "$home/server" true
echo 'the runner passed its tests'
