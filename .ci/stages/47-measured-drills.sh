# shellcheck shell=bash
stage heavy 3 'the drills that measure throughput or latency, on the optimised binary'
needs postgres release
covers scenarios/drills certs cluster/authorization cluster/frontend cluster/rpc cluster/shard schema

run() {
  for_each_line "$RELEASE_BIN" drill run --out "$WORK" <<EOF
scenarios/drills/overload.toml
scenarios/drills/secrets-rotation.toml --short
scenarios/drills/shards-move-in-switchover.toml --short
EOF
}
