# shellcheck shell=bash
stage alone 'the drills that measure throughput or latency, on the optimised binary'
needs postgres optimised

run() {
  for_each_line "$OPTIMISED_BIN" drill run --out "$WORK" <<EOF
scenarios/drills/overload.toml
scenarios/drills/secrets-rotation.toml --short
scenarios/drills/shards-move-in-switchover.toml --short
EOF
}
