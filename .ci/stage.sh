#!/usr/bin/env bash
# `stage.sh need|stage NAME` is the process of one need or stage, with the functions that stages share.
# It runs in the root of the clone, and writes its logs and reports to the empty folder $WORK.
set -euo pipefail
CI_DIR=$PWD/.ci
# shellcheck source=.ci/catalog.sh
source "$CI_DIR/catalog.sh"
# shellcheck source=.ci/environment.sh
source "$CI_DIR/environment.sh"
# shellcheck source=.ci/needs.sh
source "$CI_DIR/needs.sh"
export MERIDIAN_NO_SKIPS=1

# check_deployment MODULE BINARY [ARGUMENT...]: runs a module of scenarios/deploy, with loopback only.
check_deployment() {
  MERIDIAN_BIN=$2 no_proxy='*' unshare --net --mount "$PYTHON" -m "scenarios.deploy.$1" "${@:3}"
}

# install_packages FOLDER: installs the .deb and the tarball of `cargo xtask dist` in an empty root, and
# checks them. $PACKAGED_BIN is then the installed binary.
install_packages() {
  local root="$WORK/root" file
  mkdir -p "$root/var/lib/dpkg" "$root/usr/local"
  # The empty root has no C library and no shell.
  dpkg --root="$root" --log="$WORK/dpkg.log" --force-depends --force-script-chrootless --install "$1"/*.deb
  tar -xzf "$1"/*.tar.gz --strip-components=1 -C "$root/usr/local"
  for file in bin/meridian share/man/man1/meridian-server.1.gz share/bash-completion/completions/meridian; do
    cmp "$root/usr/$file" "$root/usr/local/$file"
  done
  grep -q '^ExecStart=/usr/bin/meridian ' "$root/usr/lib/systemd/system/meridian.service"
  PACKAGED_BIN="$root/usr/bin/meridian"
  "$PACKAGED_BIN" server --check --config "$root/etc/meridian/meridian.yaml"
}

# go_vet PATTERN...: go vet checks whole packages, so its findings in unlinted files are dropped.
go_vet() {
  local folder output status=0
  for folder in $(linted_files "$@" | xargs -r dirname | sort -u); do
    output=$(go -C "$folder" vet . 2>&1) && continue
    if grep -v '^#' <<<"$output" | sed "s|^\(\./\)\?|$folder/|" | grep -vFf .ci/unlinted.txt; then status=1; fi
  done
  return "$status"
}

# Runs a `meridian up` command in the background and waits until it serves. Its output is in $WORK/up.out.
start_up() {
  : >"$WORK/up.out"
  "$@" >"$WORK/up.out" 2>"$WORK/up.log" &
  UP_PID=$!
  for _ in $(seq 240); do
    if grep -q 'Ctrl-C' "$WORK/up.out"; then return; fi
    kill -0 "$UP_PID" 2>/dev/null || fail_with_log "$WORK/up.log" 'meridian up exited before it served'
    sleep 0.5
  done
  fail_with_log "$WORK/up.log" 'meridian up did not serve within 120 s'
}

# Sends Ctrl-C and expects exit code 0.
stop_up() {
  kill -INT "$UP_PID"
  wait "$UP_PID" || fail_with_log "$WORK/up.log" "meridian up exited with $? after Ctrl-C"
}

if [ "$1" = need ]; then
  "need_${2//-/_}"
else
  load_stage "$2"
  run
fi
