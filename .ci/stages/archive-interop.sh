# shellcheck shell=bash
stage waits 'Meridian and Temporal Server read the file and S3 archives of each other'
needs python object-stores temporal-server temporal-cli debug

run() {
  local temporal
  temporal=$(python3 -c 'from scenarios.compat import servers; print(servers.temporal_server())')
  MERIDIAN_BIN=$DEBUG_BIN TEMPORAL_SERVER=$temporal "$PYTHON" -m scenarios.archival.run temporal
}
