//! A run that a reset made shares its beginning with its base in every cluster that has the base.

use std::time::Duration;

use cluster_core::{EventBatch, MutableState, RESETTER, Reset, component::close::Terminate};
use cluster_runtime::Settings;
use cluster_shard::{CurrentChange, ShardError, Txn, TxnError};
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, replication_task::Attributes,
};
use replication::sender::{BY_STATE, MULTIPLE_BATCHES};
use replication_peer::wire;
use scenarios_sim::test_env::simulate;

use crate::{
    forms::{Stream, apply},
    laws::update_request,
    losing_side::deliver,
    reapplying::{OTHER, RUN},
    two_clusters::equal,
    world::{Cluster, World, delete, key, namespace},
};

/// Resets the current run in a cluster, as the history service does it.
pub async fn reset_to(cluster: &Cluster, base: &str, finish: i64, new_run: &str) {
    let events = cluster.history("wf", base).await;
    let (kept, later): (Vec<_>, Vec<_>) = events.into_iter().partition(|e| e.event_id < finish);
    let kept = kept.chunk_by(|a, b| a.version == b.version);
    let kept = kept
        .map(|events| EventBatch {
            events: events.to_vec(),
        })
        .collect();
    let ask = Reset {
        new_run_id: new_run.into(),
        finish_event_id: finish.into(),
        request_id: "reset".to_owned(),
        ..Reset::default()
    };
    let key = key("wf", base);
    let reset = async |txn: &mut Txn| {
        let (ending, context) = (txn.decision_context(), txn.decision_context());
        let base = txn.run(&key.run_id).await?.unwrap();
        let new = MutableState::reset(base, kept, later, &ask, &context.borrowed()).unwrap();
        let replaced = base.replaced_by(&ask.new_run_id, &context.borrowed());
        txn.put(&key.run_id, replaced.unwrap())?;
        let base = txn.run(&key.run_id).await?.unwrap();
        if base.is_running() {
            let end = Terminate {
                identity: RESETTER.to_owned(),
                ..Default::default()
            };
            let ended = base.handle(end, &ending.borrowed()).unwrap();
            txn.put(&key.run_id, ended)?;
        }
        txn.insert(
            new.mutable_state,
            new.events,
            new.tasks,
            CurrentChange::Become,
        )
    };
    let shard = cluster.shard("wf").await;
    let made = shard
        .transact(&key.namespace_id, &key.workflow_id, reset)
        .await;
    made.unwrap_or_else(|error: TxnError<ShardError>| panic!("{error:?}"));
}

/// West has reset a run to the end of its first workflow task, and signalled the new one. The tasks of the base, and of the new run.
async fn after_a_reset(world: &World) -> (Vec<ReplicationTask>, Vec<ReplicationTask>) {
    let west = &world.west;
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.signal("wf", RUN, "buffered").await;
    west.complete_task("wf", RUN, 3, Vec::new()).await;
    reset_to(west, RUN, 4, OTHER).await;
    west.signal("wf", OTHER, "later").await;
    let tasks = Stream::all(west, &world.east).await.into_iter();
    tasks.partition(|task| wire::run_key(task).run_id.as_str() == RUN)
}

async fn apply_all(world: &World, tasks: &[ReplicationTask]) {
    for task in tasks {
        apply(world, task).await.unwrap();
    }
}

/// The first event of the new run that east has stored for it alone.
async fn own_from(world: &World) -> i64 {
    let look = |run: &MutableState| {
        run.versions
            .current()
            .branch
            .ancestors
            .last()
            .map(|a| a.end.get())
    };
    world
        .east
        .read("wf", OTHER, look)
        .await
        .unwrap()
        .unwrap_or(1)
}

async fn delete_base(cluster: &Cluster) {
    let shard = cluster.shard("wf").await;
    shard.delete_run(&key("wf", RUN)).await.unwrap();
}

#[tokio::test]
async fn a_reset_run_shares_the_events_of_its_base_and_outlives_it() {
    simulate();
    // By events, of which the first may be lost, and by state.
    for (is_by_state, skipped) in [(false, 0), (false, 1), (true, 0)] {
        let world = World::new(1, 1).await;
        let settings = Settings::of([
            (BY_STATE.name(), is_by_state),
            (MULTIPLE_BATCHES.name(), false),
        ]);
        world.west.settings.publish(settings.published());
        let (base, new) = after_a_reset(&world).await;
        apply_all(&world, &base).await;
        apply_all(&world, &new[skipped..]).await;
        assert_eq!(own_from(&world).await, 4);
        assert_eq!(world.east.current("wf").await.as_deref(), Some(OTHER));
        delete_base(&world.east).await;
        equal(&world, "wf", OTHER).await;
    }
}

#[tokio::test]
async fn a_reset_run_is_fetched_whole_where_its_base_is_not_there_so_far() {
    simulate();
    let world = World::new(1, 1).await;
    let apart = Settings::of([(MULTIPLE_BATCHES.name(), false)]);
    world.west.settings.publish(apart.published());
    let (base, new) = after_a_reset(&world).await;
    apply_all(&world, &base[..1]).await;
    apply_all(&world, &new).await;
    assert_eq!(own_from(&world).await, 1);
    equal(&world, "wf", OTHER).await;
}

#[tokio::test]
async fn a_reset_run_is_fetched_whole_where_its_base_is_half_deleted() {
    simulate();
    let world = World::new(1, 1).await;
    let (base, new) = after_a_reset(&world).await;
    apply_all(&world, &base).await;
    let faults = &world.east.faults;
    *faults.deletions_fail.lock() = true;
    let shard = world.east.shard("wf").await;
    shard.delete_run(&key("wf", RUN)).await.unwrap_err();
    apply_all(&world, &new).await;
    assert_eq!(own_from(&world).await, 1);
    equal(&world, "wf", OTHER).await;
}

#[tokio::test]
async fn a_base_that_is_being_deleted_takes_no_events_from_a_reset_run() {
    simulate();
    let world = World::new(1, 1).await;
    let (base, new) = after_a_reset(&world).await;
    apply_all(&world, &base).await;
    let faults = &world.east.faults;
    faults.deletions.close();
    faults.commits.close();
    // The worst order: the base's events are read, then they are deleted, then the new branch is stored.
    let arrives = async {
        faults.deletions.one_waits().await;
        apply_all(&world, &new).await;
    };
    let opens = async {
        faults.deletions.one_waits().await;
        let is_forked =
            tokio::time::timeout(Duration::from_millis(300), faults.commits.one_waits());
        let _ = is_forked.await;
        faults.deletions.open_and_drain().await;
        faults.commits.open_and_drain().await;
    };
    tokio::join!(delete_base(&world.east), arrives, opens);
    equal(&world, "wf", OTHER).await;
}

#[tokio::test]
async fn a_temporal_server_is_told_of_the_base_where_it_can_fork_it() {
    simulate();
    let told = |task: &ReplicationTask| match &task.attributes {
        Some(Attributes::HistoryTaskAttributes(a)) => a.base_execution_info.clone(),
        other => panic!("{other:?}"),
    };
    let world = World::beside_temporal(1, 1).await;
    let (base, mut new) = after_a_reset(&world).await;
    let first = told(&new[0]).unwrap();
    assert_eq!(
        (
            first.run_id.as_str(),
            first.lowest_common_ancestor_event_id,
            first.lowest_common_ancestor_event_version
        ),
        (RUN, 3, 1)
    );
    assert!(
        new[1..]
            .iter()
            .chain(&base)
            .all(|task| told(task).is_none())
    );

    // The same word from a Temporal Server, which sends nothing of Meridian's own.
    if let Some(Attributes::HistoryTaskAttributes(a)) = &mut new[0].attributes {
        a.run_state = None;
    }
    apply_all(&world, &base).await;
    apply_all(&world, &new[..1]).await;
    assert_eq!(own_from(&world).await, 4);

    // A task that was speculative is scheduled and started in one batch, and this reset goes between the two.
    let world = World::beside_temporal(1, 1).await;
    let west = &world.west;
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, Vec::new()).await;
    west.ask(&key("wf", RUN), update_request("update", "request"))
        .await;
    west.start_task("wf", RUN, 5).await;
    west.signal("wf", RUN, "stores it").await;
    reset_to(west, RUN, 6, OTHER).await;
    let tasks = Stream::all(west, &world.east).await;
    assert!(tasks.iter().all(|task| told(task).is_none()));
    apply_all(&world, &tasks).await;
    assert_eq!(own_from(&world).await, 6, "a Meridian can");
    equal(&world, "wf", OTHER).await;
}

#[tokio::test]
async fn a_run_that_both_clusters_reset_names_the_later_versions_reset() {
    simulate();
    const THIRD: &str = "2f7e2b30-4c9c-4f6a-9a6c-d4c1a5b0e003";
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, Vec::new()).await;
    deliver(west, east).await;
    east.registry.set(vec![namespace("east", 2)]);
    reset_to(west, RUN, 4, OTHER).await;
    reset_to(east, RUN, 4, THIRD).await;
    world.fail_over("east", 2);
    deliver(west, east).await;
    deliver(east, west).await;
    for cluster in [west, east] {
        let reset = |run: &MutableState| run.execution_info.reset_run_id.to_string();
        assert_eq!(cluster.read("wf", RUN, reset).await.unwrap(), THIRD);
    }
}

#[tokio::test]
async fn a_run_that_arrives_after_its_reset_names_it() {
    simulate();
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, Vec::new()).await;
    // As a third cluster sends it, which does not know of the reset.
    let base = Stream::all(west, east).await;
    world.fail_over("west", 11);
    reset_to(west, RUN, 4, OTHER).await;
    let mut reset = Stream::all(west, east).await;
    reset.retain(|task| wire::run_key(task).run_id.as_str() == OTHER);
    apply_all(&world, &reset).await;
    apply_all(&world, &base).await;
    let reset = |run: &MutableState| run.execution_info.reset_run_id.to_string();
    assert_eq!(east.read("wf", RUN, reset).await.unwrap(), OTHER);
}

#[tokio::test]
async fn a_reset_run_that_arrives_as_a_zombie_is_checked() {
    simulate();
    const WINNER: &str = "7b0c1f52-5d0e-4c55-9c0a-2f3f6f1a9e77";
    let world = World::new(1, 1).await;
    let settings = Settings::of([(MULTIPLE_BATCHES.name(), false)]);
    world.west.settings.publish(settings.published());
    let (base, new) = after_a_reset(&world).await;
    apply_all(&world, &base).await;
    world.fail_over("east", 2);
    let east = &world.east;
    east.start("wf", WINNER).await;
    apply_all(&world, &new).await;
    assert_eq!(own_from(&world).await, 4);

    let shard = east.shard("wf").await;
    delete(&shard, &key("wf", WINNER)).await.unwrap();
    crate::reapply_task::reload_and_run_tasks(east).await;
    crate::world::until("the check has terminated the zombie", || async {
        east.read("wf", OTHER, MutableState::is_running).await == Some(false)
    })
    .await;
}

#[tokio::test]
async fn a_reset_run_names_its_own_reset_that_arrived_first() {
    simulate();
    const LAST: &str = "7b0c1f52-5d0e-4c55-9c0a-2f3f6f1a9e77";
    let world = World::new(1, 1).await;
    let (base, middle) = after_a_reset(&world).await;
    world.fail_over("west", 11);
    reset_to(&world.west, OTHER, 4, LAST).await;
    let mut last = Stream::all(&world.west, &world.east).await;
    last.retain(|task| wire::run_key(task).run_id.as_str() == LAST);
    for tasks in [base, last, middle] {
        apply_all(&world, &tasks).await;
    }
    let named = |run: &MutableState| run.execution_info.reset_run_id.to_string();
    let named = world.east.read("wf", OTHER, named).await;
    assert_eq!(named.as_deref(), Some(LAST));
}
