# shellcheck shell=bash
stage alone 'a stock worker never exceeds a concurrency limit in host kills, switchovers and automatic failovers'
needs postgres optimised python etcd

run() {
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" -m scenarios.trial.concurrency --shutdowns 5 --host-kills 1 --switchovers 2 --failovers 2
}
