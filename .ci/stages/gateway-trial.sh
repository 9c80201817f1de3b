# shellcheck shell=bash
stage alone 'through gateways, stock clients get no error in switchovers, automatic failovers and restarts'
needs postgres optimised python etcd trial-workers

run() {
  MERIDIAN_BIN=$OPTIMISED_BIN "$PYTHON" -m scenarios.trial.client_errors --via gateway --switchovers 3 --failovers 3 --standby-losses 1
}
