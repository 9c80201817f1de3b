//! A result outlives the owners of the shards, but not a restore.

use std::time::SystemTime;

use prost::Message;
use proto_messages::meridian::record::v1::{AckLevels, ShardCheckpoint};
use replication_verify::progress;
use schema_store::{
    execution::{CommitBatch, Fence, ShardProgress},
    shard::ShardRecord,
};

use super::*;

async fn shard_row(cluster: &Cluster) -> (ShardRecord, AckLevels) {
    let row = cluster.rows.store().shard.shard_get(1.into()).await;
    let row = row.unwrap().unwrap();
    let state = AckLevels::decode(row.state.clone()).unwrap();
    (row, state)
}

/// Gives the cluster's only shard a new owner, as a restart does. Returns the checkpoint.
async fn restart(cluster: &Cluster) -> ShardCheckpoint {
    cluster.shards.release(cluster.shard("wf-0").await).await;
    let checkpoint = shard_row(cluster).await.1.checkpoint.unwrap();
    cluster.shard("wf-0").await;
    checkpoint
}

/// Makes the next owner continue from an old checkpoint without `lost`, as after a restore that
/// nothing else detects.
async fn restore(cluster: &Cluster, mut checkpoint: ShardCheckpoint, lost: &str) {
    drop_row(cluster, lost).await;
    cluster.shards.release(cluster.shard(lost).await).await;
    let (ShardRecord { shard, range, .. }, mut state) = shard_row(cluster).await;
    checkpoint.range = range.get();
    state.checkpoint = Some(checkpoint);
    let batch = CommitBatch {
        lane: "restore".to_owned(),
        seq: 1,
        fences: vec![Fence { shard, range }],
        progress: vec![ShardProgress {
            shard,
            state: state.encode_to_vec().into(),
            trim_outbox: None,
            trim_timers: None,
        }],
        ..Default::default()
    };
    cluster.rows.store().execution.commit(batch).await.unwrap();
    let (_, earlier_ids) = cluster.shard(lost).await.instance_ids();
    assert_eq!(earlier_ids.len(), 1, "the checkpoint is accepted");
}

/// Runs a cluster's verification until its result covers every write so far.
async fn verify_until_now(world: &World, cluster: &Cluster, name: &str) {
    let now = time::from_proto(&SystemTime::now().into());
    let verifier = cluster.resync();
    until("the result is up to date", || async {
        let verified = result(world, name).await.verified_time;
        verified.is_some_and(|verified| now <= time::from_proto(&verified))
    })
    .await;
    verifier.stop().await;
}

#[tokio::test]
async fn after_a_restart_of_both_clusters_only_changed_runs_are_compared() {
    let world = World::new(1, 1).await;
    let (_west, east) = replicated(&world).await;
    verify_once(&world).await;
    east.stop().await;
    world.west.signal("wf-0", &run("wf-0"), "before").await;
    // Only a scan of the shard would find this.
    drop_row(&world.east, "wf-1").await;
    restart(&world.west).await;
    restart(&world.east).await;
    world.west.signal("wf-2", &run("wf-2"), "after").await;
    let (_, found) = compare(&world, Purpose::Switchover).await;
    assert_eq!(workflows(&found), ["wf-0", "wf-2"]);

    let _verifier = world.west.resync();
    wait_for_pending(&world, 2).await;
    let _east = world.east.pull().await;
    wait_for_pending(&world, 0).await;
    assert_eq!(world.east.read("wf-1", &run("wf-1"), |_| ()).await, None);
}

#[tokio::test]
async fn a_target_that_is_restored_to_an_old_checkpoint_is_compared_again() {
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    let backup = restart(&world.east).await;
    verify_until_now(&world, &world.west, "west").await;
    restore(&world.east, backup, "wf-1").await;
    let (_, found) = compare(&world, Purpose::Switchover).await;
    assert_eq!(workflows(&found), ["wf-1"]);
}

#[tokio::test]
async fn a_standby_finds_the_runs_of_a_lost_owner_that_it_never_probed() {
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    verify_until_now(&world, &world.east, "east").await;
    let backup = restart(&world.west).await;
    world.west.start("wf-4", &run("wf-4")).await;
    wait_for_run(&world.east, "wf-4").await;
    // A real restore loses the run's replication task too. Sent again, it would delete the run.
    until("east has acknowledged the run", || async {
        let shards = progress::of_shards(&world.west.client, &"east".into()).await;
        shards[0].end_task_id <= shards[0].acked_task_id
    })
    .await;
    restore(&world.west, backup, "wf-4").await;
    let _verifier = world.east.resync();
    let found = wait_for_state(&world, "east", State::Different).await;
    assert_eq!(findings(&found), [("wf-4", "missing", "west")]);
}

#[tokio::test]
async fn a_response_from_an_owner_that_was_not_probed_is_discarded() {
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    let probed = [world.east.shard("wf-0").await.instance_id()];
    let compare = async || world.check().against_instances(&probed).all(|_| ()).await;
    assert_eq!(compare().await, Ok(()));
    restart(&world.east).await;
    let error = compare().await.unwrap_err().to_string();
    assert!(error.contains("east reloaded a shard"), "{error}");
}
