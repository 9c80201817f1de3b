# shellcheck shell=bash
stage busy 'the same API calls on Temporal Server and Meridian, compared'
needs iproute debug python temporal-server temporal-cli

run() {
  "$PYTHON" -m unittest discover -t . -s scenarios/compat
  # The servers use fixed ports, so they get a network with only a loopback device.
  MERIDIAN_BIN=$DEBUG_BIN unshare --net bash -c 'ip link set lo up && exec "$@"' bash "$PYTHON" -m scenarios.compat.compat --gateway
  "$PYTHON" -m scenarios.compat.mutate
}
