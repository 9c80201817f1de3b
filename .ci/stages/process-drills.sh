# shellcheck shell=bash
stage waits 'the short form of 31 drills from scenarios/simulated, on real processes'
needs postgres optimised

run() {
  printf 'scenarios/simulated/%s.toml\n' \
    activities-in-flight failback-after-divergence failover-by-mistake families-in-flight flapping-links \
    one-namespace-of-many one-way-cuts-in-switchover preflight promote-and-replicate races-at-the-flip \
    rolling-restart rough-network same-ids-on-both-sides schedules-in-switchovers switchover-again-and-again \
    switchover-rolled-back third-replica timers-at-the-edge by-state lagging-third second-loss-in-rejoin \
    three-apart two-lanes away-for-too-long giant-history lost-in-backfill odd-shards one-shard-and-many \
    replicas-come-and-go operations-in-switchovers operations-apart \
    | for_each_line "$OPTIMISED_BIN" drill run --short --out "$WORK"
}
