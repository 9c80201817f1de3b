# shellcheck shell=bash
stage heavy 3 "Temporal's Web UI in Chromium"
needs release browser webui-server opensearch
covers scenarios/webui cluster/frontend cluster/http cluster/archive schema/elasticsearch

run() {
  export MERIDIAN_BIN=$RELEASE_BIN
  "$PYTHON" scenarios/webui/webui.py --port-base 17233 --out "$WORK"
  "$PYTHON" scenarios/webui/search_and_archive.py "$CACHE/tools/opensearch-2.19.1/libexec/opensearch" --port 17500 --out "$WORK"
}
