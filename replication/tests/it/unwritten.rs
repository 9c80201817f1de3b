//! Buffered events and requests to delete a run replicate with the commit that acknowledges them.

use cluster_core::{
    Durability, MutableState, Transition,
    component::{
        activity::{ActivityRef, CompleteActivity},
        close::Terminate,
        workflow_task::TakeOverWorkflowTask,
    },
};
use namespaces::{DURABILITY_KEY, PhaseRecord, SyncPhase};
use proto_messages::temporal::api::{
    enums::v1::EventType, history::v1::history_event::Attributes as Event,
};
use proto_messages::temporal::server::api::enums::v1::ReplicationTaskType;
use proto_replication::temporal::server::api::replication::v1::{
    ReplicationTask, replication_task::Attributes,
};
use scenarios_sim::test_env::simulate;

use crate::{
    forms::Stream,
    losing_side::{deliver, start_attempt},
    reapplying::RUN,
    two_clusters::{continue_as_new, equal, schedule_activity, signals},
    world::{Cluster, World, delete, key, namespace},
};

/// West has buffered two signals without request ids, and east has received them.
async fn with_buffered_signals() -> World {
    let world = World::new(1, 1).await;
    world.west.start("wf", RUN).await;
    world.west.start_task("wf", RUN, 2).await;
    for name in ["first", "second"] {
        world.west.signal("wf", RUN, name).await;
        deliver(&world.west, &world.east).await;
    }
    world
}

async fn take_over(cluster: &Cluster) {
    cluster.ask(&key("wf", RUN), TakeOverWorkflowTask).await;
}

async fn signals_of(cluster: &Cluster, run: &str) -> Vec<String> {
    signals(&cluster.history("wf", run).await)
}

/// West flushes its buffer when east's branch arrives, and then sends that losing branch.
async fn rejoin(world: &World) {
    for _ in 0..2 {
        deliver(&world.east, &world.west).await;
        deliver(&world.west, &world.east).await;
    }
}

#[tokio::test]
async fn a_takeover_applies_buffered_signals_once() {
    simulate();
    let world = with_buffered_signals().await;
    world.east.reload_shard("wf").await;
    assert!(signals_of(&world.east, RUN).await.is_empty());
    world.fail_over("east", 2);
    take_over(&world.east).await;
    assert_eq!(signals_of(&world.east, RUN).await, ["first", "second"]);

    rejoin(&world).await;
    let branches = |run: &MutableState| run.versions.histories.len();
    assert_eq!(world.east.read("wf", RUN, branches).await, Some(2));
    assert_eq!(signals_of(&world.east, RUN).await, ["first", "second"]);
    equal(&world, "wf", RUN).await;
}

#[tokio::test]
async fn the_next_run_does_not_get_a_signal_that_a_takeover_applied() {
    simulate();
    let world = with_buffered_signals().await;
    world.fail_over("east", 2);
    take_over(&world.east).await;
    world.east.start_task("wf", RUN, 7).await;
    let commands = vec![continue_as_new()];
    world.east.complete_task("wf", RUN, 8, commands).await;
    let next = world.east.current("wf").await.unwrap();
    assert_ne!(next, RUN);

    rejoin(&world).await;
    assert!(signals_of(&world.east, &next).await.is_empty());
}

#[tokio::test]
async fn a_standby_drops_its_copy_when_the_events_arrive_as_history() {
    simulate();
    let world = with_buffered_signals().await;
    let stale = Stream::all(&world.west, &world.east).await;
    world.west.complete_task("wf", RUN, 3, Vec::new()).await;
    deliver(&world.west, &world.east).await;
    for task in &stale {
        crate::forms::apply(&world, task).await.unwrap();
    }
    world.fail_over("east", 2);
    world.east.signal("wf", RUN, "third").await;
    let expected = ["first", "second", "third"];
    assert_eq!(signals_of(&world.east, RUN).await, expected);
}

#[tokio::test]
async fn a_takeover_applies_a_buffered_activity_result() {
    simulate();
    let world = World::new(1, 1).await;
    let west = &world.west;
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    let commands = vec![schedule_activity("pay")];
    west.complete_task("wf", RUN, 3, commands).await;
    start_attempt(west, 1).await;
    west.signal("wf", RUN, "wake").await;
    west.start_task("wf", RUN, 7).await;
    let complete = CompleteActivity {
        activity: ActivityRef::Id("pay".into()),
        result: None,
        identity: "worker".into(),
    };
    west.ask(&key("wf", RUN), complete).await;
    deliver(west, &world.east).await;

    world.fail_over("east", 2);
    take_over(&world.east).await;
    let history = world.east.history("wf", RUN).await;
    let types: Vec<_> = history[8..].iter().map(|e| e.event_type()).collect();
    let expected = [
        EventType::WorkflowTaskFailed,
        EventType::ActivityTaskStarted,
        EventType::ActivityTaskCompleted,
        EventType::WorkflowTaskScheduled,
    ];
    assert_eq!(types, expected);
    rejoin(&world).await;
    equal(&world, "wf", RUN).await;
}

#[tokio::test]
async fn a_standby_returns_the_buffered_signal_that_the_active_cluster_forgot() {
    simulate();
    let world = World::new(1, 1).await;
    world.west.start("wf", RUN).await;
    world.west.start_task("wf", RUN, 2).await;
    world.west.signal("wf", RUN, "known").await;
    // East also receives a second signal, which west's database then loses.
    for mut task in Stream::all(&world.west, &world.east).await {
        if let Some(Attributes::HistoryTaskAttributes(history)) = &mut task.attributes
            && let Some(buffered) = history.run_state.as_mut().and_then(|s| s.buffered.as_mut())
        {
            let mut event = buffered.events[0].clone();
            if let Some(Event::WorkflowExecutionSignaledEventAttributes(a)) = &mut event.attributes
            {
                (a.signal_name, a.request_id) = ("forgotten".into(), "forgotten".into());
            }
            buffered.events.push(event);
        }
        crate::forms::apply(&world, &task).await.unwrap();
    }
    world.west.complete_task("wf", RUN, 3, Vec::new()).await;
    for _ in 0..2 {
        deliver(&world.west, &world.east).await;
    }
    for cluster in [&world.west, &world.east] {
        assert_eq!(signals_of(cluster, RUN).await, ["known", "forgotten"]);
    }
}

/// Returns the tasks of three buffered signals, of which east has applied none.
async fn with_unsent_signals() -> (World, Vec<ReplicationTask>) {
    let world = World::of_this_release().await;
    world.west.start("wf", RUN).await;
    world.west.start_task("wf", RUN, 2).await;
    world.west.signal("wf", RUN, "first").await;
    deliver(&world.west, &world.east).await;
    let before = Stream::all(&world.west, &world.east).await.len();
    for name in ["second", "third", "fourth"] {
        world.west.signal("wf", RUN, name).await;
    }
    let tasks = Stream::all(&world.west, &world.east)
        .await
        .split_off(before);
    (world, tasks)
}

const ALL_SIGNALS: [&str; 4] = ["first", "second", "third", "fourth"];

#[tokio::test]
async fn each_buffered_event_is_sent_once() {
    simulate();
    let (world, tasks) = with_unsent_signals().await;
    let mut sent = Vec::new();
    for task in &tasks {
        if let Some(Attributes::HistoryTaskAttributes(history)) = &task.attributes {
            let state = history.run_state.as_ref().unwrap();
            sent.push(signals(&state.buffered.as_ref().unwrap().events));
        }
        crate::forms::apply(&world, task).await.unwrap();
    }
    assert_eq!(sent, [["second"], ["third"], ["fourth"]]);

    world.east.reload_shard("wf").await;
    world.fail_over("east", 2);
    take_over(&world.east).await;
    world.east.reload_shard("wf").await;
    assert_eq!(signals_of(&world.east, RUN).await, ALL_SIGNALS);
    let unwritten = |run: &MutableState| run.unwritten_events().len();
    assert_eq!(world.east.read("wf", RUN, unwritten).await, Some(0));
}

#[tokio::test]
async fn a_standby_fetches_the_buffered_events_that_it_has_missed() {
    simulate();
    let (world, tasks) = with_unsent_signals().await;
    crate::forms::apply(&world, &tasks[2]).await.unwrap();
    world.fail_over("east", 2);
    take_over(&world.east).await;
    assert_eq!(signals_of(&world.east, RUN).await, ALL_SIGNALS);
}

#[tokio::test]
async fn a_standby_fetches_the_history_that_missed_buffered_events_have_become() {
    simulate();
    let (world, tasks) = with_unsent_signals().await;
    world.west.complete_task("wf", RUN, 3, Vec::new()).await;
    crate::forms::apply(&world, &tasks[2]).await.unwrap();
    assert_eq!(signals_of(&world.east, RUN).await, ALL_SIGNALS);
    world.east.reload_shard("wf").await;
    let unwritten = |run: &MutableState| run.unwritten_events().len();
    assert_eq!(world.east.read("wf", RUN, unwritten).await, Some(0));
}

#[tokio::test]
async fn temporal_gets_no_task_for_a_buffered_signal() {
    simulate();
    let world = World::beside_temporal(1, 1).await;
    world.west.start("wf", RUN).await;
    world.west.start_task("wf", RUN, 2).await;
    // The first signal also stores the task's started event.
    world.west.signal("wf", RUN, "first").await;
    let before = Stream::all_as(&world.west, &world.east, false).await;
    world.west.signal("wf", RUN, "buffered").await;
    assert_eq!(
        Stream::all_as(&world.west, &world.east, false).await,
        before
    );
}

#[tokio::test]
async fn a_request_to_delete_reaches_the_standby_before_the_run_is_deleted() {
    simulate();
    let world = World::new(1, 1).await;
    world.west.start("wf", RUN).await;
    world.west.ask(&key("wf", RUN), Terminate::default()).await;
    deliver(&world.west, &world.east).await;
    world.west.forget_backlog("wf", "east/1").await;
    let shard = world.west.shard("wf").await;
    let run = key("wf", RUN);
    let requested = shard.update(&run, |run, ctx| {
        let transition = Transition {
            tasks: run.request_deletion(ctx),
            durability: Durability::Durable,
            ..Transition::default()
        };
        Ok((transition, ()))
    });
    requested.await.unwrap();

    deliver(&world.west, &world.east).await;
    let is_requested = world
        .east
        .read("wf", RUN, MutableState::is_deletion_requested);
    assert_eq!(is_requested.await, Some(true));
}

#[tokio::test]
async fn a_deposed_cluster_repeats_its_own_deletions_for_a_peer_that_missed_tasks() {
    simulate();
    let world = World::new(1, 1).await;
    world.west.start("wf", RUN).await;
    world.west.ask(&key("wf", RUN), Terminate::default()).await;
    deliver(&world.west, &world.east).await;
    let shard = world.west.shard("wf").await;
    delete(&shard, &key("wf", RUN)).await.unwrap();
    world.west.forget_backlog("wf", "east/1").await;

    world.fail_over("east", 2);
    shard.repeat_deletions(None).await.unwrap();
    let tasks = Stream::all(&world.west, &world.east).await;
    let types: Vec<_> = tasks.iter().map(ReplicationTask::task_type).collect();
    assert_eq!(types, [ReplicationTaskType::DeleteExecutionTask]);
}

#[tokio::test]
async fn a_deletion_is_sent_again_if_a_retried_request_has_followed_it() {
    simulate();
    for is_retried in [false, true] {
        let world = World::new(1, 1).await;
        let run = key("wf", RUN);
        world.west.start("wf", RUN).await;
        world.west.ask(&run, Terminate::default()).await;
        let shard = world.west.shard("wf").await;
        let announcement = shard
            .announce_deletion(&run, 1.into())
            .await
            .unwrap()
            .unwrap();
        let tombstone = shard.deleted_under(&run).await.unwrap();
        assert!(
            tombstone.is_some(),
            "a crash must not hide the announcement"
        );
        if is_retried {
            let requested = shard.update(&run, |run, ctx| {
                let transition = Transition {
                    tasks: run.request_deletion(ctx),
                    durability: Durability::Durable,
                    ..Transition::default()
                };
                Ok((transition, ()))
            });
            requested.await.unwrap();
        }
        deliver(&world.west, &world.east).await;
        let has_copy = world.east.read("wf", RUN, |_| ()).await.is_some();
        assert_eq!(has_copy, is_retried, "east fetches the run again");

        let delivered = shard.replication_watermark().borrow().get();
        shard.delete_announced(&run, announcement).await.unwrap();
        let mut tasks = Stream::all(&world.west, &world.east).await;
        tasks.retain(|task| delivered <= task.source_task_id);
        let types: Vec<_> = tasks.iter().map(ReplicationTask::task_type).collect();
        let expected = is_retried.then_some(ReplicationTaskType::DeleteExecutionTask);
        assert_eq!(types, expected.as_slice());
    }
}

/// West has removed the run's events, but not the run.
async fn with_interrupted_deletion() -> World {
    let world = World::new(1, 1).await;
    let run = key("wf", RUN);
    world.west.start("wf", RUN).await;
    world.west.ask(&run, Terminate::default()).await;
    let shard = world.west.shard("wf").await;
    let requested = shard.update(&run, |run, ctx| {
        let transition = Transition {
            tasks: run.request_deletion(ctx),
            durability: Durability::Durable,
            ..Transition::default()
        };
        Ok((transition, ()))
    });
    requested.await.unwrap();
    *world.west.faults.deletions_fail.lock() = true;
    delete(&shard, &run).await.unwrap_err();
    world
}

#[tokio::test]
async fn an_interrupted_deletion_is_sent_as_a_deletion() {
    simulate();
    assert_sends_only_deletions(&with_interrupted_deletion().await).await;
}

#[tokio::test]
async fn an_interrupted_deletion_does_not_block_a_synchronous_stream() {
    simulate();
    let world = with_interrupted_deletion().await;
    let mut orders = namespace("west", 1);
    orders
        .data
        .insert(DURABILITY_KEY.into(), "sync:west,east".into());
    orders
        .data
        .extend(PhaseRecord::new(SyncPhase::Enforced, orders.failover_version).to_data());
    assert!(orders.confirming_standby().is_some());
    world.west.registry.set(vec![orders]);
    assert_sends_only_deletions(&world).await;
}

async fn assert_sends_only_deletions(world: &World) {
    let tasks = Stream::all(&world.west, &world.east).await;
    let mut types: Vec<_> = tasks.iter().map(ReplicationTask::task_type).collect();
    types.dedup();
    assert_eq!(types, [ReplicationTaskType::DeleteExecutionTask]);
}
