# shellcheck shell=bash
stage busy 'the Kubernetes guide: a protected pair in real pods, on an isolated node'
needs python postgres iproute shell-tools image-tools kubernetes kubernetes-node tests

run() {
  with_clippy cargo xtask dist --image --binary "$DEBUG_BIN" --out "$WORK/context"
  MERIDIAN_BIN=$DEBUG_BIN no_proxy='*' unshare --net --mount "$PYTHON" -m scenarios.kubernetes.pair "$WORK/context" "$CACHE/tools"
}
