# shellcheck shell=bash
stage heavy 2 "Temporal's Web UI in Chromium"
needs release browser webui-server
covers scenarios/webui cluster/frontend cluster/http

run() { MERIDIAN_BIN=$RELEASE_BIN "$PYTHON" scenarios/webui/webui.py --port-base 17233 --out "$WORK"; }
