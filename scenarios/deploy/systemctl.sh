#!/bin/sh
# Stands in for `systemctl --user` on a host that is only a network namespace. It runs a unit's ExecStart,
# with the unquoted variables of its EnvironmentFile.
set -eu
verb=$2
for unit; do :; done
name=$(basename "$unit" .service)

start() {
  variables=$(sed -n "s|^EnvironmentFile=-%h|$HOME|p" "$HOME/$name.unit")
  if [ -f "$variables" ]; then
    while IFS= read -r assignment; do export "${assignment?}"; done <"$variables"
  fi
  "$(sed -n "s|^ExecStart=%h|$HOME|p" "$HOME/$name.unit")" >>"$LOGS/$(basename "$HOME").log" 2>&1 </dev/null &
  echo $! >"$HOME/$name.pid"
}

stop() {
  pid=$(cat "$HOME/$name.pid")
  rm "$HOME/$name.pid"
  kill "$pid"
  # A process that has ended has no program, even if it has not been reaped.
  while [ -e "/proc/$pid/exe" ]; do sleep 0.1; done
}

case $verb in
  enable)
    XDG_RUNTIME_DIR=$HOME systemd-analyze --user verify "$unit"
    ln -sf "$unit" "$HOME/$name.unit"
    start
    ;;
  start) start ;;
  restart) stop && start ;;
  stop | disable) stop ;;
  *) echo "unsupported: $*" >&2 && exit 1 ;;
esac
