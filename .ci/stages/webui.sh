# shellcheck shell=bash
stage waits "Temporal's Web UI in Chromium"
needs debug browser webui-server opensearch

run() {
  export MERIDIAN_BIN=$DEBUG_BIN
  "$PYTHON" scenarios/webui/webui.py --port-base 17233 --out "$WORK"
  "$PYTHON" scenarios/webui/search_and_archive.py "$CACHE/tools/opensearch-2.19.1/libexec/opensearch" --port 17500 --out "$WORK"
}
