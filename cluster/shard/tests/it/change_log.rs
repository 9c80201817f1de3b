//! The next owner of a shard continues its change log and its instance ids, unless it cannot know
//! that nothing was lost.

use std::time::Duration;

use cluster_shard::{LogPosition, LogRead, Shard, ShardError, Txn, backup_reader};
use prost::Message;
use proto_ids::TaskId;
use proto_messages::meridian::record::v1::AckLevels;

use schema_conformance::faults::Fault;

use crate::world::{NS, World, key, quick, replicated, until};

/// What another cluster's verification and this cluster's have stored about a shard.
struct Verified {
    instance: LogPosition,
    position: LogPosition,
}

impl Verified {
    /// Returns whether the shard has kept all runs, and how many have changed if that is known.
    async fn since(&self, world: &World) -> (bool, Option<usize>) {
        let (shard, id) = (world.shard("w").await, NS.into());
        let changed = shard.watch_from_change_log(&id, "w", self.position).await;
        shard.changed_runs_end("w");
        let (_, earlier) = shard.instances().unwrap();
        let has_kept = |end: &LogPosition| {
            end.log_id == self.instance.log_id && self.instance.position <= end.position
        };
        (earlier.iter().any(has_kept), changed.map(|(runs, _)| runs))
    }
}

async fn stored_levels(world: &World, shard: &Shard) -> AckLevels {
    let row = world.base.shard.shard_get(shard.id()).await.unwrap();
    AckLevels::decode(row.unwrap().state).unwrap()
}

async fn until_stored(world: &World, shard: &Shard, holds: impl Fn(&AckLevels) -> bool) {
    let mut polls = tokio::time::interval(Duration::from_millis(5));
    let stored = async {
        while !holds(&stored_levels(world, shard).await) {
            polls.tick().await;
        }
    };
    let stored = tokio::time::timeout(Duration::from_secs(30), stored);
    stored.await.unwrap();
}

/// Starts workflow "w" after a verification.
async fn verified() -> (World, Verified) {
    let world = World::with(quick(), replicated("a"), true);
    let shard = world.shard("w").await;
    let read = LogRead {
        cluster: "b".into(),
        namespaces: [NS.into()].into(),
        capacity: 100,
        ..LogRead::default()
    };
    let position = shard.read_change_log(&read).unwrap().through;
    until_stored(&world, &shard, |levels| levels.change_log.is_some()).await;
    world.start("w").await.unwrap();
    let instance = shard.instance();
    (world, Verified { instance, position })
}

async fn drain_and_restart(world: World) -> World {
    world.shards.drain().await;
    world.restart().await
}

#[tokio::test]
async fn crashes_and_restarts_keep_the_change_log_and_the_instance_ids() {
    let (mut world, verified) = verified().await;
    for _ in 0..3 {
        world = world.crash().await;
        assert_eq!(verified.since(&world).await, (true, Some(1)));
        world = drain_and_restart(world).await;
        assert_eq!(verified.since(&world).await, (true, Some(1)));
    }
}

#[tokio::test]
async fn a_backup_keeps_its_position_through_an_owner_that_stores_nothing() {
    let (world, verified) = verified().await;
    let mut read = LogRead {
        cluster: backup_reader(&NS.into()),
        namespaces: [NS.into()].into(),
        after: verified.position,
        capacity: 100,
        ..LogRead::default()
    };
    let world = world.crash().await;
    for _ in 0..1_000 {
        world.faults.inject(Fault::Full);
    }
    assert_eq!(verified.since(&world).await, (true, Some(1)));
    if let Some(page) = world.shard("w").await.read_change_log(&read) {
        read.after = page.through;
    }

    let world = world.crash().await;
    let shard = world.shard("w").await;
    until("the log is readable", || {
        shard.read_change_log(&read).is_some()
    })
    .await;
    assert!(!shard.read_change_log(&read).unwrap().is_lost);
}

#[tokio::test]
async fn a_position_outlasts_many_owners_while_its_reader_is_absent() {
    let (mut world, verified) = verified().await;
    for _ in 0..12 {
        world = drain_and_restart(world).await;
        assert_eq!(verified.since(&world).await.1, Some(1));
    }
}

#[tokio::test]
async fn a_backup_reads_the_deletion_of_a_run_that_the_shard_never_had() {
    let mut namespace = replicated("b");
    let backup = ("meridian.backup".to_owned(), "1d file:///b".to_owned());
    namespace.data.extend([backup]);
    let world = World::with(quick(), namespace, true);
    let (shard, run) = (world.shard("w").await, key("w"));
    let mut read = LogRead {
        cluster: backup_reader(&NS.into()),
        namespaces: [NS.into()].into(),
        limit: 100,
        capacity: 100,
        ..LogRead::default()
    };
    read.after = shard.read_change_log(&read).unwrap().through;
    until_stored(&world, &shard, |levels| levels.change_log.is_some()).await;

    let log = async |txn: &mut Txn| {
        txn.log_deletion_of_missing(&run.run_id);
        Ok::<_, ShardError>(())
    };
    let logged = shard.replicate(&run.namespace_id, &run.workflow_id, log);
    logged.await.unwrap();

    let world = world.crash().await;
    let shard = world.shard("w").await;
    until("the log is readable", || {
        shard.read_change_log(&read).is_some()
    })
    .await;
    let page = shard.read_change_log(&read).unwrap();
    assert_eq!((page.deleted, page.counts.len()), (vec![run], 0));
}

#[tokio::test]
async fn a_change_without_tasks_has_an_outbox_row() {
    let (world, _) = verified().await;
    let shard = world.shard("w").await;
    let before = shard.instance().position;
    shard.delete_run(&key("w")).await.unwrap();
    let after = TaskId::new(before.cast_signed());
    let rows = world.base.execution.outbox_read(shard.id(), after, 10);
    let ids = Vec::from_iter(rows.await.unwrap().into_iter().map(|row| row.last_task_id));
    assert_eq!(ids, [TaskId::new(shard.instance().position.cast_signed())]);
}

#[tokio::test]
async fn a_shard_that_an_operator_closes_is_compared_again() {
    let (world, verified) = verified().await;
    world.shards.close(world.shard("w").await).await;
    assert_eq!(verified.since(&world).await, (false, None));
}

#[tokio::test]
async fn a_removal_that_loses_a_run_or_never_finishes_ends_the_instance_ids() {
    for (is_loss, has_kept_runs) in [(Some(false), true), (Some(true), false), (None, false)] {
        let (world, verified) = verified().await;
        let shard = world.shard("w").await;
        let removal = shard.begin_removal();
        match is_loss {
            Some(true) => removal.finish_with_loss(),
            Some(false) => removal.finish_without_loss(),
            None => {}
        }
        let world = drain_and_restart(world).await;
        let since = verified.since(&world).await;
        assert_eq!(since, (has_kept_runs, Some(1)), "{is_loss:?}");
    }
}
