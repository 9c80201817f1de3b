# shellcheck shell=bash
stage waits "new namespaces and clients, an older directory, a company's CAs, service accounts, a renumbering and a move, on running pairs"
needs python iproute debug webui-server kubernetes temporal-cli

run() {
  cp "$OUT/need-webui-server/webui" "$WORK"
  check_deployment teams "$DEBUG_BIN"
  check_deployment company "$DEBUG_BIN"
  check_deployment service_accounts "$DEBUG_BIN"
  check_deployment renumbering "$DEBUG_BIN"
  check_deployment moving "$DEBUG_BIN"
}
