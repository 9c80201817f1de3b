# shellcheck shell=bash
stage busy 'a protected pair from the chart, in real pods on an isolated Kubernetes node'
needs python postgres iproute shell-tools image-tools kubernetes kubernetes-node tests

run() {
  with_clippy cargo xtask dist --image --binary "$DEBUG_BIN" --out "$WORK/context"
  MERIDIAN_BIN=$DEBUG_BIN no_proxy='*' unshare --net --mount "$PYTHON" -m scenarios.kubernetes.pair "$WORK/context" "$CACHE/tools"
}
