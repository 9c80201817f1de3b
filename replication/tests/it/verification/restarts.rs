//! A result outlives the owners of the shards, but not a restore.

use prost::Message;
use proto_ids::TaskId;
use proto_messages::meridian::record::v1::{AckLevels, StoredChangeLog};
use replication_verify::{basis::Basis, progress};
use scenarios_sim::test_env::{simulate, wall_time};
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

/// Returns the stored log of the cluster's first shard, once it has the present owner's id.
async fn stored_log(cluster: &Cluster) -> StoredChangeLog {
    let shard = cluster.shards.shard(1.into()).await.unwrap();
    until("the owner has stored its id", || async {
        let log = shard_row(cluster).await.1.change_log.unwrap_or_default();
        log.instances.first().map(|end| end.id) == Some(shard.instance_id())
    })
    .await;
    shard_row(cluster).await.1.change_log.unwrap()
}

/// Gives the cluster's only shard a new owner, as a restart does. Returns the stored log.
async fn restart(cluster: &Cluster) -> StoredChangeLog {
    cluster.shards.release(cluster.shard("wf-0").await).await;
    let log = shard_row(cluster).await.1.change_log.unwrap();
    cluster.shard("wf-0").await;
    log
}

/// Makes the next owner continue from an old log without `lost`, as after a restore that nothing
/// else detects.
async fn restore(cluster: &Cluster, mut log: StoredChangeLog, lost: &str) {
    drop_row(cluster, lost).await;
    cluster.shards.release(cluster.shard(lost).await).await;
    let (ShardRecord { shard, range, .. }, mut state) = shard_row(cluster).await;
    // A restore also removes the later outbox rows, which a trim on the weakest store does not.
    log.range_end = log.owners[0].position + 1;
    state.change_log = Some(log);
    let batch = CommitBatch {
        lane: "restore".to_owned(),
        seq: 1,
        fences: vec![Fence { shard, range }],
        progress: vec![ShardProgress {
            shard,
            state: state.encode_to_vec().into(),
            trim_outbox: Some(TaskId::new(i64::MAX)),
            trim_timers: None,
        }],
        ..Default::default()
    };
    cluster.rows.store().execution.commit(batch).await.unwrap();
    let shard = cluster.shard(lost).await;
    until("the log is loaded", || async {
        shard.instances().is_some()
    })
    .await;
    assert_eq!(shard.instances().unwrap().1.len(), 1, "the log is accepted");
}

/// Runs a cluster's verification until its result covers every write so far.
async fn verify_until_now(world: &World, cluster: &Cluster, name: &str) {
    let now = time::from_proto(&wall_time().into());
    let verifier = cluster.resync();
    until("the result is up to date", || async {
        let verified = result(world, name).await.verified_time;
        verified.is_some_and(|verified| now <= time::from_proto(&verified))
    })
    .await;
    verifier.stop().await;
}

#[tokio::test]
async fn after_a_crash_of_both_clusters_only_changed_runs_are_compared() {
    simulate();
    let world = World::new(1, 1).await;
    let (_west, east) = replicated(&world).await;
    verify_once(&world).await;
    east.stop().await;
    world.west.signal("wf-0", &run("wf-0"), "before").await;
    // Only a scan of the shard would find this.
    drop_row(&world.east, "wf-1").await;
    for cluster in [&world.west, &world.east] {
        stored_log(cluster).await;
        // Fences the owner, which therefore stores nothing more.
        cluster.reload_shard("wf-0").await;
    }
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
async fn a_target_that_is_restored_to_an_earlier_owner_is_compared_again() {
    simulate();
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
async fn a_target_that_is_restored_to_an_earlier_position_of_its_owner_is_compared_again() {
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    verify_once(&world).await;
    let backup = stored_log(&world.east).await;
    world.west.start("wf-4", &run("wf-4")).await;
    verify_until_now(&world, &world.west, "west").await;
    restore(&world.east, backup, "wf-4").await;
    let (_, found) = compare(&world, Purpose::Switchover).await;
    assert_eq!(workflows(&found), ["wf-4"]);
}

#[tokio::test]
async fn a_shard_that_does_not_respond_keeps_the_result_stale_but_stalls_no_other_shard() {
    simulate();
    let world = World::new(2, 1).await;
    let (_west, east) = replicated(&world).await;
    verify_once(&world).await;
    let west = &world.west;
    stored_log(west).await;
    let of_shard = |id: i32| {
        let mut all = WORKFLOWS.into_iter();
        all.find(|workflow| west.client.shard_of(NAMESPACE, workflow).get() == id)
    };
    let (silent, other) = (of_shard(1).unwrap(), of_shard(2).unwrap());
    east.stop().await;
    for workflow in [silent, other] {
        west.signal(workflow, &run(workflow), "late").await;
    }
    *west.faults.unreadable_outbox.lock() = Some(1.into());
    west.reload_shard(silent).await;
    let _verifier = west.resync();
    wait_for_pending(&world, 1).await;
    assert!(!result(&world, "west").await.is_current);

    *west.faults.unreadable_outbox.lock() = None;
    wait_for_pending(&world, 2).await;
}

#[tokio::test]
async fn a_standby_finds_the_runs_of_a_lost_owner_that_it_never_probed() {
    simulate();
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
    simulate();
    let world = World::new(1, 1).await;
    let _pulling = replicated(&world).await;
    let probed = progress::of_shards(&world.east.client, &"west".into()).await;
    let basis = Basis::default().advanced_to(&probed);
    let compare = async || world.check().resting_on(&basis).all(|_| ()).await;
    assert_eq!(compare().await, Ok(()));
    restart(&world.east).await;
    let error = compare().await.unwrap_err().to_string();
    assert!(error.contains("east reloaded a shard"), "{error}");
}
