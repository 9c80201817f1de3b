//! Deletions that cross failovers.

use cluster_core::{Durability, NonHistoryState, Transition, component::close::Terminate};
use proto_messages::temporal::server::api::enums::v1::ReplicationTaskType;
use proto_replication::meridian::replication::v1::{
    ApplyRequest, CompareShardRunsRequest, Outcome, run_difference::Kind,
};
use replication_peer::{
    ledger::LedgerStore,
    wire::{DELETED_DETAIL, ErasedEvents},
};
use scenarios_sim::test_env::simulate;

use crate::{
    forms::Stream,
    losing_side::{deliver, exchange},
    reapplying::{OTHER, RUN},
    scrub::{self, compare, list},
    world::{Cluster, NAMESPACE, World, delete, key, namespace, until},
};

#[tokio::test]
async fn an_active_cluster_reports_the_erased_events_of_a_run_that_came_back() {
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    west.signal("wf", RUN, "erased").await;
    let shard = west.shard("wf").await;
    delete(&shard, &key("wf", RUN)).await.unwrap();

    world.fail_over("east", 2);
    east.signal("wf", RUN, "kept").await;
    deliver(east, west).await;
    assert!(west.read("wf", RUN, |_| ()).await.is_some());
    world.fail_over("west", 11);

    let tasks = Stream::all(west, east).await;
    let types: Vec<_> = tasks.iter().map(|task| task.task_type()).collect();
    assert!(types.contains(&ErasedEvents::REPORT_TYPE), "{types:?}");
    // This task would tell east to fetch events that no cluster has.
    let notice = ReplicationTaskType::VerifyVersionedTransitionTask;
    assert!(!types.contains(&notice), "{types:?}");
}

#[tokio::test]
async fn a_task_is_skipped_if_a_deletion_has_erased_the_events_before_it() {
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    // More than a sender joins into one task.
    for n in 0..20 {
        west.signal("wf", RUN, &n.to_string()).await;
    }
    let after_gap = Stream::all(west, east).await.pop();
    let shard = west.shard("wf").await;
    delete(&shard, &key("wf", RUN)).await.unwrap();

    world.fail_over("east", 2);
    east.signal("wf", RUN, "kept").await;
    deliver(east, west).await;
    assert!(west.read("wf", RUN, |_| ()).await.is_some());

    let request = ApplyRequest {
        shard_id: 1,
        source_cluster: "west".into(),
        task: after_gap,
        ..Default::default()
    };
    let response = east.client.apply(request).await.unwrap();
    assert_eq!(response.outcome(), Outcome::Skipped);
    assert!(east.read("wf", RUN, |_| ()).await.is_some());
}

/// Deletes the run in a cluster as requested under `version`, and queues the deletion.
async fn delete_and_send(cluster: &Cluster, version: i64) {
    let (shard, run) = (cluster.shard("wf").await, key("wf", RUN));
    let deleted = shard.delete_run_for_good(&run, version.into()).await;
    deleted.unwrap();
    shard.repeat_deletion(run, version.into()).await.unwrap();
}

async fn last_version(cluster: &Cluster) -> Option<i64> {
    let version = cluster.read("wf", RUN, |run| run.last_version().get());
    version.await
}

#[tokio::test]
async fn a_deletion_that_is_carried_out_late_keeps_the_last_copy_of_a_later_write() {
    let world = World::of_this_release().await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    world.fail_over("east", 2);
    east.signal("wf", RUN, "later").await;
    world.fail_over("west", 11);

    delete_and_send(west, 1).await;
    exchange(west, east).await;

    assert_eq!(last_version(east).await, Some(2));
    assert_eq!(last_version(west).await, Some(2));
}

#[tokio::test]
async fn a_kept_run_returns_although_its_keeper_is_a_standby_again() {
    let world = World::of_this_release().await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    delete_and_send(west, 1).await;
    world.fail_over("east", 2);
    deliver(west, east).await;
    world.fail_over("west", 11);

    exchange(east, west).await;

    assert_eq!(last_version(east).await, Some(1));
    assert_eq!(last_version(west).await, Some(1));
}

/// West deletes an open run and starts its id again. East keeps the run, and then receives the next.
async fn kept_run_loses_its_id() -> World {
    let world = World::of_this_release().await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    delete_and_send(west, 1).await;
    west.start("wf", OTHER).await;
    world.fail_over("east", 2);
    deliver(west, east).await;
    world
}

#[tokio::test]
async fn a_kept_run_ends_if_its_id_was_started_again() {
    let world = kept_run_loses_its_id().await;
    let (west, east) = (&world.west, &world.east);

    exchange(east, west).await;

    for cluster in [west, east] {
        let is_open = cluster.read("wf", RUN, |run| run.is_running());
        assert_eq!(is_open.await, Some(false));
        assert_eq!(cluster.current("wf").await.as_deref(), Some(OTHER));
    }
}

#[tokio::test]
async fn a_kept_run_ends_if_the_next_run_of_its_id_was_deleted_too() {
    simulate();
    let world = kept_run_loses_its_id().await;
    let east = &world.east;
    let next = key("wf", OTHER);
    delete(&east.shard("wf").await, &next).await.unwrap();

    crate::reapply_task::reload_and_run_tasks(east).await;

    until("east has ended the kept run", || async {
        east.read("wf", RUN, |run| run.is_running()).await == Some(false)
    })
    .await;
}

#[tokio::test]
async fn a_removal_keeps_a_run_whose_later_events_have_arrived_since_the_decision() {
    let world = World::of_this_release().await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    let (shard, run) = (west.shard("wf").await, key("wf", RUN));
    let announcement = shard.announce_deletion(&run, 1.into()).await.unwrap();
    world.fail_over("east", 2);
    east.signal("wf", RUN, "later").await;
    deliver(east, west).await;

    let deleted = shard.delete_announced(&run, announcement.unwrap()).await;

    deleted.unwrap();
    assert_eq!(last_version(west).await, Some(2));
}

#[tokio::test]
async fn a_half_removed_run_with_later_events_is_fetched_again_whole() {
    let world = World::of_this_release().await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    *west.faults.deletions_fail.lock() = true;
    let (shard, run) = (west.shard("wf").await, key("wf", RUN));
    delete(&shard, &run).await.unwrap_err();
    *west.faults.deletions_fail.lock() = false;
    world.fail_over("east", 2);
    east.signal("wf", RUN, "later").await;
    deliver(east, west).await;

    shard.delete_run_for_good(&run, 1.into()).await.unwrap();
    assert_eq!(last_version(west).await, None);
    exchange(west, east).await;

    assert_eq!(last_version(west).await, Some(2));
    let history = shard.history(&run, None, 1.into(), 100.into(), 10).await;
    assert_eq!(history.unwrap().batches[0].first.get(), 1);
}

#[tokio::test]
async fn a_run_that_was_imported_after_its_deletion_is_accepted_after_a_failover() {
    let world = World::of_this_release().await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    deliver(west, east).await;
    let (shard, run) = (west.shard("wf").await, key("wf", RUN));
    let imported = shard.update(&run, |run, _| {
        let delta = run.sync_non_history(NonHistoryState {
            kept_version: 1.into(),
            ..Default::default()
        });
        let transition = Transition {
            delta: delta.unwrap(),
            durability: Durability::Durable,
            ..Default::default()
        };
        Ok((transition, ()))
    });
    imported.await.unwrap();
    // East has lost the import in a restore.
    delete(&east.shard("wf").await, &run).await.unwrap();
    world.fail_over("west", 11);

    exchange(west, east).await;

    assert_eq!(last_version(west).await, Some(1));
    assert_eq!(last_version(east).await, Some(1));
}

#[tokio::test]
async fn a_standby_confirms_an_older_deletion_once_it_has_applied_it_since_the_failover() {
    let world = World::of_this_release().await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", scrub::RUN).await;
    deliver(west, east).await;
    let mut gone = list(west, false).await;
    gone.gone = true;
    let run = key("wf", scrub::RUN);
    for cluster in [west, east] {
        delete(&cluster.shard("wf").await, &run).await.unwrap();
    }
    world.fail_over("east", 2);
    let is_confirmed = async || {
        let request = CompareShardRunsRequest {
            shard_id: 1,
            namespace_id: NAMESPACE.into(),
            runs: vec![gone.clone()],
            ..Default::default()
        };
        let compared = west.client.compare_shard_runs(request).await.unwrap();
        compared.differences[0].detail == DELETED_DETAIL
    };
    assert!(!is_confirmed().await);

    east.shard("wf").await.repeat_deletions(None).await.unwrap();
    deliver(east, west).await;

    assert!(is_confirmed().await);
}

#[tokio::test]
async fn a_tombstone_does_not_cover_the_same_run_id_in_another_namespace() {
    let world = World::of_this_release().await;
    world.west.start("wf", RUN).await;
    delete_and_send(&world.west, 1).await;

    let shard = world.west.shard("wf").await;
    let restored = proto_ids::RunKey::new("copy", "wf", RUN);
    assert_eq!(shard.deleted_under(&restored).await.unwrap(), None);
}

#[tokio::test]
async fn a_standby_applies_a_late_deletion_while_the_active_cluster_is_down() {
    let world = World::of_this_release().await;
    let (west, east) = (world.west, world.east);
    west.start("wf", RUN).await;
    deliver(&west, &east).await;
    delete_and_send(&west, 1).await;
    let deletion = Stream::all(&west, &east).await.pop();
    east.registry.set(vec![namespace("west", 11)]);
    west.stop().await;

    let request = ApplyRequest {
        shard_id: 1,
        source_cluster: "west".into(),
        task: deletion,
        ..Default::default()
    };
    east.client.apply(request).await.unwrap();

    assert_eq!(last_version(&east).await, None);
}

#[tokio::test]
async fn only_their_writer_gets_the_events_of_a_deleted_run_listed() {
    // Version 3 belongs to a third cluster, so west only relays its events.
    for (version, is_listed) in [(1, true), (3, false)] {
        let world = World::new(1, 1).await;
        let (west, east) = (&world.west, &world.east);
        world.fail_over("west", version);
        west.start("wf", RUN).await;
        deliver(west, east).await;
        west.signal("wf", RUN, "late").await;
        world.fail_over("east", 12);
        let shard = east.shard("wf").await;
        delete(&shard, &key("wf", RUN)).await.unwrap();

        deliver(west, east).await;

        let ledger = LedgerStore::new(east.rows.store().record);
        let entries = ledger.list_workflow(&NAMESPACE.into(), "wf").await.unwrap();
        assert_eq!(!entries.is_empty(), is_listed, "{entries:?}");
    }
}

#[tokio::test]
async fn a_deletion_that_overtakes_its_run_also_holds_in_the_active_cluster() {
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    let start = Stream::all(west, east).await.pop().unwrap();
    let shard = west.shard("wf").await;
    delete(&shard, &key("wf", RUN)).await.unwrap();
    shard.repeat_deletions(None).await.unwrap();
    let deletion = Stream::all(west, east).await.pop().unwrap();

    let mut of_three = namespace("east", 2);
    of_three.clusters.push("north".into());
    west.registry.set(vec![of_three.clone()]);
    east.registry.set(vec![of_three]);
    for task in [deletion, start] {
        let request = ApplyRequest {
            shard_id: 1,
            source_cluster: "west".into(),
            task: Some(task),
            ..Default::default()
        };
        east.client.apply(request).await.unwrap();
    }
    assert!(east.read("wf", RUN, |_| ()).await.is_none());
}

#[tokio::test]
async fn the_active_cluster_repeats_the_deletion_of_a_run_that_a_comparison_shows() {
    for (is_continued, is_repeated) in [(false, true), (true, false)] {
        let world = World::new(1, 1).await;
        let (west, east) = (&world.west, &world.east);
        west.start("wf", scrub::RUN).await;
        deliver(west, east).await;
        // East applied a deletion that west forgot when its database was restored.
        let shard = east.shard("wf").await;
        delete(&shard, &key("wf", scrub::RUN)).await.unwrap();
        if is_continued {
            world.fail_over("west", 11);
            west.signal("wf", scrub::RUN, "later").await;
        }
        world.fail_over("east", 12);

        assert!(compare(east, list(west, false).await).await.is_some());

        let tasks = Stream::all(east, west).await;
        let mut types = tasks.iter().map(|task| task.task_type());
        let has_deletion = types.any(|it| it == ReplicationTaskType::DeleteExecutionTask);
        assert_eq!(has_deletion, is_repeated);
    }
}

#[tokio::test]
async fn the_active_cluster_repeats_the_deletion_of_a_run_whose_events_it_discards() {
    for is_continued in [false, true] {
        let world = World::new(1, 1).await;
        let (west, east) = (&world.west, &world.east);
        west.start("wf", RUN).await;
        deliver(west, east).await;
        let shard = east.shard("wf").await;
        delete(&shard, &key("wf", RUN)).await.unwrap();
        west.signal("wf", RUN, "kept").await;
        let request = ApplyRequest {
            shard_id: 1,
            source_cluster: "west".into(),
            task: Stream::all(west, east).await.pop(),
            ..Default::default()
        };
        if is_continued {
            world.fail_over("west", 11);
            west.signal("wf", RUN, "later").await;
        }
        world.fail_over("east", 12);

        let response = east.client.apply(request).await.unwrap();

        assert_eq!(response.outcome(), Outcome::Skipped);
        deliver(east, west).await;
        assert_eq!(last_version(west).await, is_continued.then_some(11));
    }
}

async fn start_and_close(cluster: &Cluster, run: &str) {
    cluster.start("wf", run).await;
    cluster.ask(&key("wf", run), Terminate::default()).await;
}

#[tokio::test]
async fn a_standby_that_missed_a_deleted_run_has_no_current_run_either() {
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    start_and_close(west, scrub::RUN).await;
    deliver(west, east).await;
    start_and_close(west, RUN).await;
    let shard = west.shard("wf").await;
    delete(&shard, &key("wf", RUN)).await.unwrap();
    let earlier_tasks = Stream::all(west, east).await.len();

    let difference = compare(west, list(east, false).await).await;
    assert_eq!(difference, Some(Kind::NotCurrent));
    let repeated = Stream::all(west, east).await.split_off(earlier_tasks);
    assert_eq!(repeated.len(), 1);
    let request = ApplyRequest {
        shard_id: 1,
        source_cluster: "west".into(),
        task: repeated.into_iter().next(),
        ..Default::default()
    };
    east.client.apply(request).await.unwrap();

    assert_eq!(east.current("wf").await, None);
    assert_eq!(compare(west, list(east, false).await).await, None);
}

#[tokio::test]
async fn the_deletion_of_an_earlier_run_leaves_the_current_one() {
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    start_and_close(west, RUN).await;
    start_and_close(west, scrub::RUN).await;
    let shard = west.shard("wf").await;
    delete(&shard, &key("wf", RUN)).await.unwrap();
    shard.repeat_deletions(None).await.unwrap();

    deliver(west, east).await;

    assert_eq!(east.current("wf").await.as_deref(), Some(scrub::RUN));
}

#[tokio::test]
async fn a_deletion_has_a_version_only_for_a_meridian_peer() {
    for (is_meridian, version) in [(true, 1), (false, 0)] {
        let world = World::new(1, 1).await;
        world.west.start("wf", RUN).await;
        let shard = world.west.shard("wf").await;
        delete(&shard, &key("wf", RUN)).await.unwrap();
        shard.repeat_deletions(None).await.unwrap();

        let mut tasks = Stream::all_as(&world.west, &world.east, is_meridian).await;
        let deletion = tasks.pop().unwrap();
        assert_eq!(
            deletion.task_type(),
            ReplicationTaskType::DeleteExecutionTask
        );
        assert_eq!(deletion.raw_task_info.unwrap().version, version);
    }
}
