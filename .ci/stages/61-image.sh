# shellcheck shell=bash
stage heavy 1 'the image, read-only and unprivileged: from variables, and as the Compose pair'
needs python iproute postgres image-tools release
covers deploy/image deploy/compose cluster/meridian/src/health_check.rs xtask/src/dist.rs cluster/server/src/from_env.rs cluster/server/src/from_env.yaml scenarios/deploy/image.py scenarios/deploy/console.py

run() {
  with_clippy cargo xtask dist --image --binary "$RELEASE_BIN" --out "$WORK/context"
  check_deployment image "$RELEASE_BIN" "$WORK/context"
}
