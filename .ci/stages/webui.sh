# shellcheck shell=bash
stage waits "Temporal's Web UI in Chromium"
needs debug browser webui-server opensearch

run() {
  export MERIDIAN_BIN=$DEBUG_BIN
  "$PYTHON" -m scenarios.webui.webui --port-base 17233 --out "$WORK"
  "$PYTHON" -m scenarios.webui.search_and_archive "$CACHE/tools/opensearch-2.19.1/libexec/opensearch" --port 17500 --out "$WORK"
}
