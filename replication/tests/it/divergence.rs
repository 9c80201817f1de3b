//! Copies of a run that hold different events under the same ids and versions, and their repair.

use cluster_core::{
    BranchDigest,
    component::{
        activity::{ActivityRef, CompleteActivity},
        close::Terminate,
        signal::Signal,
        workflow_task::CompleteWorkflowTask,
    },
};
use cluster_shard::{ShardError, Txn};
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution, history::v1::history_event,
    workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};
use proto_replication::{
    meridian::replication::v1::{Outcome, RepairRunRequest},
    temporal::server::api::replication::v1::replication_task::Attributes,
};
use replication_peer::wire;
use schema_store::memory::{RowDamage, RunRow};
use tonic::{Code, Status};

use crate::{
    forms::{Stream, apply},
    losing_side::{
        SCHEDULE, assert_activity, backfill_and_trigger, deliver, patch, pause, start_attempt,
        starting, with_activity, with_schedule,
    },
    reapplying::RUN,
    two_clusters::{continue_as_new, equal, signals},
    world::{Cluster, NAMESPACE, World, key, namespace, until},
};

mod forgotten_runs;
mod replaced_copies;

/// Both clusters have a run with one signal, and are disconnected. Both accept writes under version
/// 1, so east ends up like a standby whose active cluster lost those writes in a rollback.
async fn split() -> World {
    split_of(World::new(1, 1).await).await
}

async fn split_of(world: World) -> World {
    let (west, east) = world.connect().await;
    world.west.start("wf", RUN).await;
    world.west.signal("wf", RUN, "shared").await;
    equal(&world, "wf", RUN).await;
    west.stop().await;
    east.stop().await;
    world.east.registry.set(vec![namespace("east", 1)]);
    world
}

/// Fails over, and records that west's database went back in time under version 1.
fn recover(world: &World, active: &str, version: i64) {
    let mut recovered = namespace(active, version);
    recovered.suspect_versions.raise(&"west".into(), 1.into());
    for cluster in [&world.west, &world.east] {
        cluster.registry.set(vec![recovered.clone()]);
    }
}

async fn signal_all(cluster: &Cluster, names: &[&str]) {
    for name in names {
        cluster.signal("wf", RUN, name).await;
    }
}

/// Waits until both clusters have exactly these signals and the right digest.
async fn converge(world: &World, expected: &[&str]) {
    until("the active cluster has every signal", || async {
        signals(&world.west.history("wf", RUN).await).len() >= expected.len()
    })
    .await;
    equal(world, "wf", RUN).await;
    for cluster in [&world.west, &world.east] {
        let events = cluster.history("wf", RUN).await;
        assert_eq!(signals(&events), expected);
        let stored = cluster.read("wf", RUN, |run| run.versions.current().digest);
        let computed = BranchDigest::EMPTY.extend_all(&events);
        assert_eq!(stored.await, Some(Some(computed)));
    }
}

fn repair_request(workflow: &str, from: &str) -> RepairRunRequest {
    RepairRunRequest {
        namespace_id: NAMESPACE.to_owned(),
        execution: Some(WorkflowExecution {
            workflow_id: workflow.to_owned(),
            run_id: RUN.to_owned(),
        }),
        from_cluster: from.to_owned(),
        reason: "a test".to_owned(),
        by_operator: true,
        ..Default::default()
    }
}

async fn repair(cluster: &Cluster, from: &str, replace_active: bool) -> Result<i32, Status> {
    let request = RepairRunRequest {
        replace_active,
        ..repair_request("wf", from)
    };
    let response = cluster.client.repair_shard_run(request).await?;
    Ok(response.reapplied_events)
}

async fn audited(cluster: &Cluster, what: &str) -> usize {
    let (lines, _) = cluster.audit.read(0, 100).await.unwrap();
    lines.iter().filter(|line| line.contains(what)).count()
}

async fn set_digest(cluster: &Cluster, digest: Option<BranchDigest>) {
    let (shard, key) = (cluster.shard("wf").await, key("wf", RUN));
    let set = async |txn: &mut Txn| {
        let mut run = txn.peek(&key.run_id).await?.unwrap().clone();
        run.versions.current_mut().digest = digest;
        txn.replace(run, Vec::new())?;
        Ok::<_, ShardError>(())
    };
    let done = shard.replicate(&key.namespace_id, &key.workflow_id, set);
    done.await.unwrap();
}

#[tokio::test]
async fn an_active_cluster_that_went_back_in_time_takes_the_standbys_copy() {
    let world = split().await;
    signal_all(&world.east, &["lost 1", "lost 2", "lost 3"]).await;
    signal_all(&world.west, &["new"]).await;
    world.east.forget_backlog("wf", "west/1").await;
    let before = world.east.history("wf", RUN).await;
    recover(&world, "west", 11);
    let _pulling = world.connect().await;
    converge(&world, &["shared", "lost 1", "lost 2", "lost 3", "new"]).await;
    assert!(world.east.history("wf", RUN).await.starts_with(&before));
    assert!(audited(&world.west, "ReplaceRun").await > 0);
    assert_eq!(audited(&world.east, "ReplaceRun").await, 0);
}

#[tokio::test]
async fn duplicates_without_a_digest_are_compared_event_by_event() {
    let world = split().await;
    signal_all(&world.east, &["lost"]).await;
    signal_all(&world.west, &["new"]).await;
    world.fail_over("west", 1);
    let mut task = Stream::all(&world.west, &world.east).await.pop().unwrap();
    let Some(Attributes::HistoryTaskAttributes(history)) = &mut task.attributes else {
        panic!("the last task has events");
    };
    assert_eq!(history.run_state.take().unwrap().checkpoints.len(), 1);
    let refused = apply(&world, &task).await.unwrap_err();
    assert!(
        refused.message().contains("differ from event 4"),
        "{refused}"
    );
}

#[tokio::test]
async fn an_append_a_gap_and_a_fork_detect_an_earlier_difference() {
    for (skipped, version) in [(&["a"][..], 1), (&["a", "b", "c"], 1), (&["a"], 11)] {
        let world = split().await;
        signal_all(&world.east, &["lost"]).await;
        if version == 11 {
            signal_all(&world.east, &["lost too"]).await;
        }
        signal_all(&world.west, skipped).await;
        world.west.forget_backlog("wf", "east/1").await;
        world.east.forget_backlog("wf", "west/1").await;
        recover(&world, "west", version);
        signal_all(&world.west, &["last"]).await;
        let _pulling = world.connect().await;
        let mut expected = vec!["shared", "lost"];
        expected.extend((version == 11).then_some("lost too"));
        expected.extend(skipped.iter().chain(&["last"]));
        converge(&world, &expected).await;
    }
}

#[tokio::test]
async fn the_active_cluster_keeps_its_history_and_reapplies_once() {
    let world = split().await;
    let retried = || Signal {
        name: "retried".to_owned(),
        request_id: "request".to_owned(),
        ..Default::default()
    };
    signal_all(&world.west, &["late 1", "late 2"]).await;
    world.west.ask(&key("wf", RUN), retried()).await;
    world.east.ask(&key("wf", RUN), retried()).await;
    recover(&world, "east", 2);
    let before = world.east.history("wf", RUN).await;
    let _east = world.east.pull().await;
    until("east has reapplied the late signals", || async {
        signals(&world.east.history("wf", RUN).await).len() == 4
    })
    .await;
    let _west = world.west.pull().await;
    converge(&world, &["shared", "retried", "late 1", "late 2"]).await;
    assert!(world.east.history("wf", RUN).await.starts_with(&before));
    assert_eq!(audited(&world.east, "ReplaceRun").await, 0);
    assert_eq!(audited(&world.east, "ReapplyDivergedEvents").await, 1);
}

#[tokio::test]
async fn a_copy_that_continued_as_new_is_reopened_and_loses_its_successor() {
    let world = split().await;
    let east = &world.east;
    east.start_task("wf", RUN, 2).await;
    let complete = CompleteWorkflowTask {
        scheduled_event_id: 2.into(),
        started_event_id: 4.into(),
        attempt: 1,
        request: Box::new(RespondWorkflowTaskCompletedRequest {
            commands: vec![continue_as_new()],
            ..Default::default()
        }),
        queries_pending: false,
        cache_epoch: Default::default(),
    };
    east.ask(&key("wf", RUN), complete).await;
    let successor = east.current("wf").await.unwrap();
    assert_ne!(successor, RUN);
    east.signal("wf", &successor, "lost").await;
    world.fail_over("west", 1);
    assert_eq!(repair(east, "west", false).await.unwrap(), 1);
    assert_eq!(east.current("wf").await.as_deref(), Some(RUN));
    assert_eq!(east.read("wf", &successor, |_| ()).await, None);
    let _pulling = east.pull().await;
    converge(&world, &["shared", "lost"]).await;
}

#[tokio::test]
async fn an_unreadable_copy_is_replaced_and_a_repeated_repair_reapplies_nothing() {
    let world = split().await;
    signal_all(&world.east, &["lost"]).await;
    world.fail_over("west", 1);
    world.east.corrupt("wf").await;
    assert_eq!(repair(&world.east, "west", false).await.unwrap(), 1);
    *world.east.faults.corrupt.lock() = None;
    assert_eq!(repair(&world.east, "west", false).await.unwrap(), 0);
    converge(&world, &["shared", "lost"]).await;
    let shard = world.east.shard("wf").await;
    assert_eq!(shard.branches_of_tree(RUN).await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_copy_that_fails_its_digest_replaces_nothing() {
    let world = split().await;
    signal_all(&world.east, &["kept"]).await;
    world.fail_over("west", 1);
    set_digest(&world.west, Some(BranchDigest::EMPTY)).await;
    let refused = repair(&world.east, "west", false).await.unwrap_err();
    assert_eq!(refused.code(), Code::DataLoss);
    let kept = signals(&world.east.history("wf", RUN).await);
    assert_eq!(kept, ["shared", "kept"]);
}

#[tokio::test]
async fn replacing_the_active_history_invalidates_worker_caches_in_both_clusters() {
    let epoch = async |cluster: &Cluster| {
        cluster
            .read("wf", RUN, |ms| ms.cache_epoch(Default::default()))
            .await
    };
    let world = split().await;
    signal_all(&world.east, &["east"]).await;
    world.fail_over("west", 1);
    signal_all(&world.west, &["west"]).await;
    let before = epoch(&world.west).await;
    repair(&world.west, "east", true).await.unwrap();
    let after = epoch(&world.west).await;
    assert_ne!(after, before);
    let _pulling = world.connect().await;
    converge(&world, &["shared", "east", "west"]).await;
    assert_eq!(epoch(&world.east).await, after);
}

#[tokio::test]
async fn the_active_copy_is_replaced_only_on_request_and_keeps_its_latest_events() {
    let world = split().await;
    world.fail_over("west", 1);
    signal_all(&world.west, &["unreplicated"]).await;
    let end = Terminate::default();
    world.west.ask(&key("wf", RUN), end).await;
    let before = world.west.history("wf", RUN).await;
    let refused = repair(&world.west, "east", false).await.unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    assert_eq!(repair(&world.west, "east", true).await.unwrap(), 0);
    assert_eq!(world.west.history("wf", RUN).await, before);
    let _pulling = world.connect().await;
    converge(&world, &["shared", "unreplicated"]).await;
}

#[tokio::test]
async fn a_receiver_computes_a_missing_digest_to_check_an_append() {
    let world = split().await;
    world.fail_over("west", 1);
    set_digest(&world.east, None).await;
    signal_all(&world.west, &["new"]).await;
    let _pulling = world.east.pull().await;
    converge(&world, &["shared", "new"]).await;
    assert_eq!(audited(&world.east, "ReplaceRun").await, 0);
}

#[tokio::test]
async fn winning_and_losing_branches_both_have_their_digest() {
    let world = split().await;
    world.east.registry.set(vec![namespace("east", 2)]);
    signal_all(&world.east, &["east"]).await;
    signal_all(&world.west, &["west"]).await;
    let losing = BranchDigest::EMPTY.extend_all(&world.west.history("wf", RUN).await);
    world.fail_over("east", 2);
    let _pulling = world.connect().await;
    converge(&world, &["shared", "east", "west"]).await;
    for cluster in [&world.west, &world.east] {
        let versions = cluster.read("wf", RUN, |run| run.versions.clone());
        let branches = versions.await.unwrap().histories;
        assert!(branches.iter().any(|branch| branch.digest == Some(losing)));
    }
}

#[tokio::test]
async fn repairing_a_row_that_holds_another_run_leaves_that_run_alone() {
    const OTHER: &str = "7b1f0c52-4e0a-4d57-9a55-0c1d2e3f4a5b";
    let world = split().await;
    world.east.start("other", OTHER).await;
    world.east.signal("other", OTHER, "unrelated").await;
    world.fail_over("west", 1);
    let rows = &world.east.rows;
    assert!(rows.damage(RUN, RunRow::Run, RowDamage::Duplicate, 0));
    world.east.reload_shard("wf").await;
    assert_eq!(repair(&world.east, "west", false).await.unwrap(), 0);
    converge(&world, &["shared"]).await;
    world.east.reload_shard("other").await;
    let other = world.east.history("other", OTHER).await;
    assert_eq!(signals(&other), ["unrelated"]);
}

#[tokio::test]
async fn a_repair_of_the_active_copy_keeps_and_resends_its_activity_state() {
    let world = with_activity().await;
    world.fail_over("west", 1);
    pause(&world.west).await;
    world.west.forget_backlog("wf", "east/1").await;
    assert!(
        world
            .west
            .rows
            .damage(RUN, RunRow::History, RowDamage::Flip, 641)
    );
    assert_eq!(repair(&world.west, "east", true).await.unwrap(), 0);
    deliver(&world.west, &world.east).await;
    assert_activity(&world, true, "row 900").await;
}

#[tokio::test]
async fn the_active_copy_is_not_replaced_while_an_activity_result_is_buffered() {
    let world = with_activity().await;
    let west = &world.west;
    world.fail_over("west", 1);
    start_attempt(west, 2).await;
    west.signal("wf", RUN, "wake").await;
    let scheduled = west.history("wf", RUN).await.last().unwrap().event_id;
    west.start_task("wf", RUN, scheduled).await;
    let complete = CompleteActivity {
        activity: ActivityRef::Id("pay".into()),
        result: None,
        identity: "worker".into(),
    };
    west.ask(&key("wf", RUN), complete).await;
    let refused = repair(west, "east", true).await.unwrap_err();
    assert!(refused.message().contains("buffered events"), "{refused}");
    west.complete_task("wf", RUN, scheduled + 1, Vec::new())
        .await;
    assert_eq!(repair(west, "east", true).await.unwrap(), 0);
    let pending = west.read("wf", RUN, |run| run.activities.values().count());
    assert_eq!(pending.await, Some(0));
}

#[tokio::test]
async fn a_standby_that_cannot_request_its_activity_state_is_compared_again() {
    let world = with_activity().await;
    let east = &world.east;
    world.fail_over("west", 1);
    let shard = east.shard("wf").await;
    let before = shard.instance_id();
    repair(east, "west", false).await.unwrap();
    assert_eq!(shard.instance_id(), before);

    // West fails after east has fetched its copy.
    east.faults.commits.close();
    let fail = async {
        east.faults.commits.one_waits().await;
        world.west.corrupt("wf").await;
        east.faults.commits.open_and_drain().await;
    };
    let (repaired, ()) = tokio::join!(repair(east, "west", false), fail);
    assert_eq!(repaired.unwrap(), 0);
    assert_ne!(shard.instance_id(), before);
}

#[tokio::test]
async fn a_repair_sends_temporal_only_the_losing_events_that_it_has_not_received() {
    let world = split_of(World::beside_temporal(1, 1).await).await;
    let (west, east) = (&world.west, &world.east);
    // A terminated run takes no events, so east returns no reapplication marks, like Temporal.
    east.registry.set(vec![namespace("east", 2)]);
    east.ask(&key("wf", RUN), Terminate::default()).await;
    signal_all(west, &["received 1", "received 2"]).await;
    deliver(west, east).await;
    signal_all(west, &["not received"]).await;
    world.fail_over("east", 2);
    assert_eq!(repair(west, "east", false).await.unwrap(), 1);
}

#[tokio::test]
async fn only_an_operator_chooses_between_two_copies_of_one_event_that_match_their_digests() {
    let world = split().await;
    let (west, east) = (&world.west, &world.east);
    world.fail_over("west", 1);
    signal_all(west, &["pay 900"]).await;
    // East stores the same event with other content, and computes its digest from that content.
    let mut task = Stream::all(west, east).await.pop().unwrap();
    let Some(Attributes::HistoryTaskAttributes(history)) = &mut task.attributes else {
        panic!("the last task has events");
    };
    history.run_state = None;
    for blob in history.events.iter_mut().chain(&mut history.events_batches) {
        let mut events = wire::events_from_blob(blob).unwrap();
        for event in &mut events {
            if let Some(history_event::Attributes::WorkflowExecutionSignaledEventAttributes(a)) =
                &mut event.attributes
                && a.signal_name == "pay 900"
            {
                a.signal_name = "pay 100".to_owned();
            }
        }
        *blob = wire::events_to_blob(&events);
    }
    apply(&world, &task).await.unwrap();

    let automatic = RepairRunRequest {
        by_operator: false,
        ..repair_request("wf", "west")
    };
    let refused = east.client.repair_shard_run(automatic).await.unwrap_err();
    assert_eq!(refused.code(), Code::DataLoss);
    let resent = Stream::all(west, east).await.pop().unwrap();
    assert_ne!(apply(&world, &resent).await.ok(), Some(Outcome::Duplicate));
    assert_eq!(
        signals(&east.history("wf", RUN).await),
        ["shared", "pay 100"]
    );
    assert_eq!(repair(west, "east", true).await.unwrap(), 0);
    converge(&world, &["shared", "pay 100"]).await;
}

#[tokio::test]
async fn a_repair_reapplies_only_the_unfinished_part_of_a_backfill_or_trigger() {
    // Under version 1 the copies diverge, and the patches get content keys.
    for version in [1, 2] {
        let world = with_schedule().await;
        let (west, east) = (&world.west, &world.east);
        backfill_and_trigger(west, &[1, 3, 7]).await;
        let unfinished = starting(west).await;
        world.fail_over("east", version);
        patch(east, "east", Default::default()).await;
        let request = repair_request(SCHEDULE, "east");
        west.client.repair_shard_run(request).await.unwrap();
        // Any request makes the schedule decide.
        patch(east, "tick", Default::default()).await;
        assert_eq!(starting(east).await, unfinished, "version {version}");
    }
}
