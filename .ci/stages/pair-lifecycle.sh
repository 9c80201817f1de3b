# shellcheck shell=bash
stage alone 'the guides from Temporal Server to an armed pair, and each job of its maintenance'
needs python deploy-packages postgres haproxy iproute systemd debug temporal-server

run() {
  check_deployment lifecycle "$DEBUG_BIN" "$(python3 -c 'from scenarios.compat import servers; print(servers.temporal_server())')"
}
