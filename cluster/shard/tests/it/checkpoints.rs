//! The next owner of a shard continues its change log and its instance ids, unless it cannot know
//! that nothing was lost.

use std::sync::Arc;

use cluster_shard::{LogPosition, LogRead, LoggedNamespaces, Shard};
use schema_conformance::memory_store;

use crate::{
    ownership::{owned, process, shared},
    world::{NS, World, quick, replicated, until},
};

/// What another cluster's verification and this cluster's have stored about a shard.
struct Verified {
    instance_id: u64,
    position: LogPosition,
}

impl Verified {
    fn now(shard: &Shard) -> Self {
        let read = LogRead {
            namespaces: LoggedNamespaces {
                ids: Arc::new([NS.into()].into()),
                fingerprint: 1,
            },
            capacity: 100,
            ..LogRead::default()
        };
        Self {
            instance_id: shard.instance_id(),
            position: shard.read_change_log(&"b".into(), &read).through,
        }
    }

    /// Returns whether the shard has kept all runs, and how many have changed if that is known.
    fn since(&self, shard: &Shard) -> (bool, Option<usize>) {
        let (id, earlier) = shard.instance_ids();
        let changed = shard.watch_from_change_log(&NS.into(), "w", &"b".into(), self.position);
        shard.changed_runs_end("w");
        (
            id == self.instance_id || earlier.contains(&self.instance_id),
            changed.map(|(runs, _)| runs),
        )
    }
}

/// Starts workflow "w" after a verification.
async fn verified() -> (World, Verified) {
    let world = World::with(quick(), replicated("a"), true);
    let verified = Verified::now(&world.shard("w").await);
    world.start("w").await.unwrap();
    (world, verified)
}

async fn drain_and_restart(world: World) -> World {
    world.shards.drain().await;
    world.restart().await
}

#[tokio::test]
async fn restarts_keep_the_change_log_and_the_instance_ids() {
    let (mut world, verified) = verified().await;
    for _ in 0..3 {
        world = drain_and_restart(world).await;
        assert_eq!(verified.since(&world.shard("w").await), (true, Some(1)));
    }
}

#[tokio::test]
async fn a_checkpoint_is_valid_for_one_owner_only() {
    let (world, verified) = verified().await;
    let id = world.shard("w").await.id();
    world.shards.drain().await;
    // This owner may write runs, and then crashes before it stores queue positions.
    let acquired = (world.base.shard).shard_acquire(id, "crashed", Default::default());
    acquired.await.unwrap();
    let world = world.restart().await;
    assert_eq!(verified.since(&world.shard("w").await), (false, None));
}

#[tokio::test]
async fn a_crash_leaves_no_checkpoint() {
    let (world, verified) = verified().await;
    let world = world.crash().await;
    assert_eq!(verified.since(&world.shard("w").await), (false, None));
}

#[tokio::test]
async fn a_removal_that_loses_a_run_or_never_finishes_ends_the_instance_ids() {
    for (is_loss, has_kept_runs) in [(Some(false), true), (Some(true), false), (None, false)] {
        let (world, verified) = verified().await;
        let world = drain_and_restart(world).await;
        let shard = world.shard("w").await;
        let removal = shard.begin_removal();
        match is_loss {
            Some(true) => removal.finish_with_loss(),
            Some(false) => removal.finish_without_loss(),
            None => {}
        }
        let world = drain_and_restart(world).await;
        let since = verified.since(&world.shard("w").await);
        assert_eq!(since, (has_kept_runs, Some(1)), "{is_loss:?}");
    }
}

#[tokio::test]
async fn a_host_that_joins_waits_for_the_checkpoints() {
    let base = memory_store().store();
    let a = process("a", &base, Some(replicated("a"))).await;
    until("the first host owns all shards", || owned(&a).len() == 16).await;
    let verified = Vec::from_iter(a.shards.owned().iter().map(Verified::now));
    let b = process("b", &base, Some(replicated("a"))).await;
    shared(&a, &b).await;
    for shard in a.shards.owned().iter().chain(&b.shards.owned()) {
        let verified = &verified[shard.id().get() as usize - 1];
        assert_eq!(verified.since(shard), (true, Some(0)), "{shard:?}");
    }
}
