# shellcheck shell=bash
stage waits 'the image, read-only and unprivileged: from variables, and as the Compose pair'
needs python postgres image-tools tests

run() {
  with_clippy cargo xtask dist --image --binary "$DEBUG_BIN" --out "$WORK/context"
  check_deployment image "$DEBUG_BIN" "$WORK/context"
}
