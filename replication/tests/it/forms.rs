//! The forms of tasks: what a sender makes of its rows, and what a receiver does with each.

use cluster_core::{
    MutableState,
    component::{activity::StartActivity, close::Terminate, pause::PauseWorkflow},
};
use cluster_runtime::Settings;
use namespaces::Namespace;
use proto_messages::temporal::{
    api::{common::v1::WorkflowExecution, enums::v1::NamespaceState},
    server::api::enums::v1::ReplicationTaskType as Type,
};
use proto_replication::{
    meridian::replication::v1::{ApplyRequest, Outcome},
    temporal::server::api::{
        adminservice::v1::{
            StreamWorkflowReplicationMessagesRequest, StreamWorkflowReplicationMessagesResponse,
            SyncWorkflowStateRequest,
            stream_workflow_replication_messages_response::Attributes as Sent,
        },
        replication::v1::{
            ReplicationTask, SyncVersionedTransitionTaskAttributes, replication_task::Attributes,
            versioned_transition_artifact::StateAttributes,
        },
    },
};
use replication::sender::{BY_STATE, MULTIPLE_BATCHES};
use replication_peer::{
    remotes::add_store,
    route::{End, StreamKey},
};
use scenarios_sim::test_env::simulate;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Status, Streaming};

use crate::{
    reapplying::{OTHER, RUN},
    resets::reset_to,
    two_clusters::{by_state, continue_as_new, equal, schedule_activity, signals},
    world::{Cluster, NAMESPACE, World, delete, key, namespace, until},
};

/// A stream, read by hand.
pub struct Stream {
    messages: Streaming<StreamWorkflowReplicationMessagesResponse>,
    unread: std::collections::VecDeque<ReplicationTask>,
    _acks: mpsc::Sender<StreamWorkflowReplicationMessagesRequest>,
}

impl Stream {
    /// West's to east.
    async fn open(world: &World) -> Self {
        Self::between(&world.west, &world.east).await
    }

    /// What a new stream brings until it has caught up.
    pub async fn all(from: &Cluster, to: &Cluster) -> Vec<ReplicationTask> {
        Self::all_as(from, to, true).await
    }

    /// The same for a Meridian, or for a Temporal Server.
    pub async fn all_as(from: &Cluster, to: &Cluster, is_meridian: bool) -> Vec<ReplicationTask> {
        let end = *from.shard("wf").await.replication_watermark().borrow();
        let (mut stream, mut tasks) = (Self::of(from, to, is_meridian).await, Vec::new());
        loop {
            let message = stream.messages.message().await.unwrap().unwrap();
            let Sent::Messages(message) = message.attributes.unwrap();
            tasks.extend(message.replication_tasks);
            if message.exclusive_high_watermark >= end.get() {
                return tasks;
            }
        }
    }

    async fn between(from: &Cluster, to: &Cluster) -> Self {
        Self::of(from, to, true).await
    }

    /// A Temporal Server is known by not telling its store.
    async fn of(from: &Cluster, to: &Cluster, tells_store: bool) -> Self {
        let (acks, outbound) = mpsc::channel(1);
        let mut request = Request::new(ReceiverStream::new(outbound));
        let [server, client] = [from, to].map(|of| End {
            cluster: of.remotes.clusters().current().initial_failover_version as _,
            shard: 1.into(),
        });
        StreamKey { client, server }.to_headers(request.metadata_mut());
        if tells_store {
            add_store(&mut request, to.remotes.clusters());
        }
        let mut admin = to
            .remotes
            .admin(&from.remotes.clusters().current_name())
            .unwrap();
        let opened = admin.stream_workflow_replication_messages(request).await;
        Self {
            messages: opened.unwrap().into_inner(),
            unread: Default::default(),
            _acks: acks,
        }
    }

    /// The next task, which is of this type.
    async fn next(&mut self, wanted: Type) -> ReplicationTask {
        let task = self.next_of_any_type().await;
        assert_eq!(task.task_type(), wanted, "{task:?}");
        task
    }

    async fn next_of_any_type(&mut self) -> ReplicationTask {
        let next = async {
            loop {
                if let Some(task) = self.unread.pop_front() {
                    return task;
                }
                let message = self.messages.message().await.unwrap().unwrap();
                let Sent::Messages(message) = message.attributes.unwrap();
                self.unread.extend(message.replication_tasks);
            }
        };
        let task = tokio::time::timeout(std::time::Duration::from_secs(20), next).await;
        task.expect("a task comes")
    }
}

pub async fn apply(world: &World, task: &ReplicationTask) -> Result<Outcome, Status> {
    let request = ApplyRequest {
        shard_id: 1,
        source_cluster: "west".into(),
        task: Some(task.clone()),
        ..Default::default()
    };
    Ok(world.east.client.apply(request).await?.outcome())
}

/// West has a run with an activity that a worker has taken.
async fn begin_activity(world: &World) {
    let west = &world.west;
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, vec![schedule_activity("a")])
        .await;
    let start = StartActivity {
        scheduled_event_id: 5.into(),
        attempt: 1,
        stamp: 0,
        request_id: "poll".to_owned(),
        identity: "worker".to_owned(),
    };
    west.ask(&key("wf", RUN), start).await;
}

#[tokio::test]
async fn a_start_is_stored_before_an_earlier_task_sends_it() {
    simulate();
    let world = World::new(1, 1).await;
    let west = &world.west;
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, vec![schedule_activity("a")])
        .await;
    let (shard, run) = (west.shard("wf").await, key("wf", RUN));
    let resend = async |txn: &mut cluster_shard::Txn| {
        txn.peek(&run.run_id).await?;
        let task = cluster_core::Task {
            version: 1.into(),
            fire_at: None,
            kind: cluster_core::TaskKind::SyncActivity {
                scheduled_event_id: 5.into(),
            },
        };
        txn.add_tasks(&run.run_id, vec![task])
    };
    shard
        .replicate(&run.namespace_id, &run.workflow_id, resend)
        .await
        .unwrap();
    let store = west.rows.store().execution;
    let stored = async || store.run_load(shard.id(), &run).await.unwrap();
    let before = stored().await;
    let start = StartActivity {
        scheduled_event_id: 5.into(),
        attempt: 1,
        stamp: 0,
        request_id: "poll".to_owned(),
        identity: "worker".to_owned(),
    };
    west.ask(&run, start).await;
    assert!(stored().await == before, "the start is write-behind");

    let tasks = Stream::all(west, &world.east).await;

    assert!(format!("{tasks:?}").contains("started_time: Some"));
    assert!(
        stored().await != before,
        "a crash would leave the standby ahead"
    );
}

#[tokio::test]
async fn activity_state_that_overtakes_a_third_clusters_events_fetches_the_run() {
    simulate();
    for (version, expected) in [(3, Some(true)), (1, None)] {
        let world = World::new(1, 1).await;
        // Version 3 belongs to neither cluster.
        world.fail_over("west", version);
        begin_activity(&world).await;
        world.west.signal("wf", RUN, "go").await;
        world.fail_over("west", 11);
        let tasks = Stream::all(&world.west, &world.east).await;
        let state = tasks
            .iter()
            .find(|task| task.task_type() == Type::SyncActivityTask);
        apply(&world, state.unwrap()).await.unwrap();
        let is_started = |run: &MutableState| run.activities.values().any(|a| a.is_started());
        assert_eq!(world.east.read("wf", RUN, is_started).await, expected);
    }
}

#[tokio::test]
async fn a_repair_by_state_brings_the_activities_that_the_stream_has_sent_before() {
    simulate();
    for has_changed in [false, true] {
        let world = by_state().await;
        let _pulling = world.connect().await;
        begin_activity(&world).await;
        let is_started = || async {
            let look = |run: &MutableState| run.activities.values().any(|a| a.is_started());
            world.east.read("wf", RUN, look).await == Some(true)
        };
        until("east knows of the attempt", is_started).await;
        world
            .east
            .shard("wf")
            .await
            .delete_run(&key("wf", RUN))
            .await
            .unwrap();
        if has_changed {
            world.west.signal("wf", RUN, "since").await;
        }
        world.west.send_again("wf", RUN).await;
        until("east knows of it again", is_started).await;
        equal(&world, "wf", RUN).await;
    }
}

#[tokio::test]
async fn a_closed_run_replicates_the_last_state_of_its_activities() {
    simulate();
    let world = World::new(1, 1).await;
    begin_activity(&world).await;
    world.west.ask(&key("wf", RUN), Terminate::default()).await;
    let _pulling = world.connect().await;
    let has_attempt = || async {
        let check = |run: &MutableState| {
            !run.is_running() && run.activities.values().any(|a| a.is_started())
        };
        world.east.read("wf", RUN, check).await == Some(true)
    };
    until("the stream brings the attempt", has_attempt).await;

    let shard = world.east.shard("wf").await;
    shard.delete_run(&key("wf", RUN)).await.unwrap();
    world.west.send_again("wf", RUN).await;
    until("the resent run has the attempt", has_attempt).await;
}

#[tokio::test]
async fn rows_become_tasks_by_what_their_run_is_when_they_are_sent() {
    simulate();
    let world = World::new(1, 1).await;
    let west = &world.west;
    begin_activity(&world).await;
    // Its start is stored, with its row, at the latest with the next event.
    west.signal("wf", RUN, "go").await;
    let mut stream = Stream::open(&world).await;
    let activity = loop {
        let task = stream.next_of_any_type().await;
        if let Some(Attributes::SyncActivityTaskAttributes(a)) = task.attributes {
            break a;
        }
    };
    assert_eq!((activity.scheduled_event_id, activity.attempt), (5, 1));
    assert!(activity.started_event_id != 0 && activity.started_time.is_some());

    west.start_task("wf", RUN, 7).await;
    west.complete_task("wf", RUN, 8, vec![continue_as_new()])
        .await;
    west.send_again("wf", RUN).await;
    let apart = Settings::of([(MULTIPLE_BATCHES.name(), false)]);
    west.settings.publish(apart.published());
    // Nothing was acknowledged, so six batches and the activity are sent again.
    let mut stream = Stream::open(&world).await;
    let mut new_runs = Vec::new();
    for _ in 0..7 {
        match stream.next_of_any_type().await.attributes {
            Some(Attributes::HistoryTaskAttributes(a)) => {
                new_runs.push(a.new_run_events.map(|_| a.new_run_id));
            }
            Some(Attributes::SyncActivityTaskAttributes(a)) => {
                assert_eq!(a.started_time, activity.started_time);
            }
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(new_runs.len(), 6);
    assert_eq!(new_runs.pop(), Some(west.current("wf").await));
    assert!(new_runs.iter().all(Option::is_none));
    // The new run has a row of its own.
    stream.next(Type::HistoryV2Task).await;
    stream.next(Type::SyncWorkflowStateTask).await;
    west.delete("wf", RUN).await;
    let deletion = stream.next(Type::DeleteExecutionTask).await;
    assert_eq!(deletion.attributes, None);
    assert_eq!(deletion.raw_task_info.unwrap().run_id, RUN);
}

/// Whether a task of state is a snapshot, and how many batches come with it.
fn form(task: &ReplicationTask) -> (bool, usize) {
    let Some(Attributes::SyncVersionedTransitionTaskAttributes(a)) = &task.attributes else {
        panic!("{task:?}");
    };
    let artifact = a.versioned_transition_artifact.as_ref().unwrap();
    let is_snapshot = matches!(
        artifact.state_attributes,
        Some(StateAttributes::SyncWorkflowStateSnapshotAttributes(_))
    );
    (is_snapshot, artifact.event_batches.len())
}

#[tokio::test]
async fn state_goes_whole_then_as_changes_and_a_receiver_fetches_what_it_missed() {
    simulate();
    let world = by_state().await;
    let west = &world.west;
    let mut stream = Stream::open(&world).await;
    west.start("wf", RUN).await;
    let whole = stream.next(Type::SyncVersionedTransitionTask).await;
    let mut changes = Vec::new();
    for name in ["one", "two", "three"] {
        west.signal("wf", RUN, name).await;
        changes.push(stream.next(Type::SyncVersionedTransitionTask).await);
    }
    assert_eq!([form(&whole), form(&changes[2])], [(true, 1), (false, 1)]);
    west.send_again("wf", RUN).await;
    let verify = stream.next(Type::VerifyVersionedTransitionTask).await;

    for (task, outcome, has) in [
        (&whole, Outcome::Applied, 0),
        (&changes[1], Outcome::Applied, 2),
        (&changes[0], Outcome::Duplicate, 2),
        (&verify, Outcome::Applied, 3),
        (&verify, Outcome::Duplicate, 3),
    ] {
        assert_eq!(apply(&world, task).await.unwrap(), outcome);
        assert_eq!(signals(&world.east.history("wf", RUN).await).len(), has);
    }
    let mut empty = whole.clone();
    empty.attributes = Some(Attributes::SyncVersionedTransitionTaskAttributes(
        Default::default(),
    ));
    assert_eq!(
        apply(&world, &empty).await.unwrap_err().code(),
        Code::InvalidArgument
    );

    west.start_task("wf", RUN, 2).await;
    west.signal("wf", RUN, "buffered").await;
    west.send_again("wf", RUN).await;
    stream.next(Type::HistoryV2Task).await;
}

#[tokio::test]
async fn a_temporal_server_gets_what_came_from_outside_as_events_and_the_state_after_it() {
    simulate();
    let world = World::beside_temporal(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.settings
        .publish(Settings::of([(BY_STATE.name(), true)]).published());
    let (events, state) = (Type::HistoryV2Task, Type::SyncVersionedTransitionTask);
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, Vec::new()).await;
    west.signal("wf", RUN, "one").await;
    west.start_task("wf", RUN, 6).await;
    west.complete_task("wf", RUN, 7, Vec::new()).await;
    let mut stream = Stream::of(west, east, false).await;
    // The state would bring the signal with each of the rows before it.
    let mut task = stream.next(events).await;
    while task.raw_task_info.unwrap().next_event_id < 8 {
        task = stream.next(events).await;
    }
    assert!(form(&stream.next(state).await).0, "whole, after events");
    west.signal("wf", RUN, "two").await;
    stream.next(events).await;
    west.send_again("wf", RUN).await;
    stream.next(state).await;
    west.ask(&key("wf", RUN), Terminate::default()).await;
    stream.next(events).await;
}

#[tokio::test]
async fn rows_of_a_branch_that_lost_go_as_events_where_state_is_sent() {
    simulate();
    let world = by_state().await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    apply(&world, &Stream::all(west, east).await[0])
        .await
        .unwrap();
    east.registry.set(vec![namespace("east", 2)]);
    west.signal("wf", RUN, "west").await;
    east.signal("wf", RUN, "east").await;
    world.fail_over("west", 11);
    let pulling = west.pull().await;
    until("west has delivered its own signal again", || async {
        signals(&west.history("wf", RUN).await) == ["east", "west"]
    })
    .await;
    pulling.stop().await;
    let apart = Settings::of([(BY_STATE.name(), true), (MULTIPLE_BATCHES.name(), false)]);
    west.settings.publish(apart.published());
    let tasks = Stream::all(west, east).await;
    let types: Vec<_> = tasks.iter().map(ReplicationTask::task_type).collect();
    let state = Type::SyncVersionedTransitionTask;
    assert_eq!(types, [state, Type::HistoryV2Task, state]);
    for task in &tasks {
        apply(&world, task).await.unwrap();
    }
    equal(&world, "wf", RUN).await;
    let branches = east.read("wf", RUN, |run| run.versions.histories.len());
    assert_eq!(branches.await, Some(2));
}

#[tokio::test]
async fn the_state_of_a_reset_run_is_given_where_state_is_sent() {
    simulate();
    let world = World::new(1, 1).await;
    let west = &world.west;
    west.start("wf", RUN).await;
    reset_to(west, RUN, 3, OTHER).await;
    let wanted = SyncWorkflowStateRequest {
        namespace_id: NAMESPACE.into(),
        execution: Some(WorkflowExecution {
            workflow_id: "wf".into(),
            run_id: OTHER.into(),
        }),
        ..Default::default()
    };
    let refused = west.client.sync_workflow_state(wanted.clone()).await;
    assert_eq!(refused.unwrap_err().code(), Code::FailedPrecondition);
    west.settings
        .publish(Settings::of([(BY_STATE.name(), true)]).published());
    let given = west.client.sync_workflow_state(wanted).await.unwrap();
    let attributes = SyncVersionedTransitionTaskAttributes {
        namespace_id: NAMESPACE.into(),
        workflow_id: "wf".into(),
        run_id: OTHER.into(),
        versioned_transition_artifact: given.versioned_transition_artifact,
        ..Default::default()
    };
    let task = ReplicationTask {
        task_type: Type::SyncVersionedTransitionTask.into(),
        attributes: Some(Attributes::SyncVersionedTransitionTaskAttributes(
            attributes,
        )),
        ..Default::default()
    };
    assert_eq!(apply(&world, &task).await.unwrap(), Outcome::Applied);
    equal(&world, "wf", OTHER).await;
    assert!(
        world.east.read("wf", RUN, |_| ()).await.is_none(),
        "it needs no base"
    );
}

#[tokio::test]
async fn the_end_of_a_run_brings_what_is_missing_unless_its_source_has_lost_it() {
    simulate();
    let world = World::new(1, 1).await;
    let west = &world.west;
    let mut stream = Stream::open(&world).await;
    for (workflow, run, outcome) in [
        ("kept", RUN, Outcome::Applied),
        ("gone", OTHER, Outcome::Skipped),
    ] {
        west.start(workflow, run).await;
        apply(&world, &stream.next(Type::HistoryV2Task).await)
            .await
            .unwrap();
        west.ask(&key(workflow, run), Terminate::default()).await;
        stream.next(Type::HistoryV2Task).await;
        west.send_again(workflow, run).await;
        let end = stream.next(Type::SyncWorkflowStateTask).await;
        if outcome == Outcome::Skipped {
            west.shard(workflow)
                .await
                .delete_run(&key(workflow, run))
                .await
                .unwrap();
        }
        let applied = apply(&world, &end).await.unwrap();
        let is_open = world
            .east
            .read(workflow, run, MutableState::is_running)
            .await;
        assert_eq!(
            (applied, is_open),
            (outcome, Some(outcome == Outcome::Skipped))
        );
    }
}

#[tokio::test]
async fn tasks_that_are_of_no_use_here_are_skipped_and_unknown_ones_refused() {
    simulate();
    let world = World::new(1, 1).await;
    let mut stream = Stream::open(&world).await;
    world.west.start("wf", RUN).await;
    let start = stream.next(Type::HistoryV2Task).await;
    let here = || async { world.east.read("wf", RUN, |_| ()).await.is_some() };
    let deleted = Namespace {
        state: NamespaceState::Deleted.into(),
        ..namespace("west", 1)
    };
    let elsewhere = Namespace {
        clusters: vec!["west".into()],
        ..namespace("west", 1)
    };
    for (known, outcome) in [
        (deleted, Outcome::Skipped),
        (elsewhere, Outcome::Skipped),
        (namespace("west", 1), Outcome::Applied),
    ] {
        world.east.registry.set(vec![known]);
        assert_eq!(apply(&world, &start).await.unwrap(), outcome);
        assert_eq!(here().await, outcome == Outcome::Applied);
    }
    world.west.delete("wf", RUN).await;
    let deletion = stream.next(Type::DeleteExecutionTask).await;
    for (active, version, outcome) in [
        ("east", 2, Outcome::Skipped),
        ("west", 11, Outcome::Applied),
    ] {
        world.fail_over(active, version);
        assert_eq!(apply(&world, &deletion).await.unwrap(), outcome);
        assert_eq!(here().await, outcome == Outcome::Skipped);
    }
    let of_type = |task_type| ReplicationTask {
        task_type,
        ..Default::default()
    };
    let nothing = apply(&world, &of_type(Type::SyncShardStatusTask.into())).await;
    assert_eq!(nothing.unwrap(), Outcome::Skipped);
    let unknown = apply(&world, &of_type(999)).await;
    assert_eq!(unknown.unwrap_err().code(), Code::Unimplemented);
}

#[tokio::test]
async fn a_successor_on_the_losing_side_stands_beside_a_winner_that_stays_paused() {
    simulate();
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    let mut stream = Stream::open(&world).await;
    west.start("wf", RUN).await;
    apply(&world, &stream.next(Type::HistoryV2Task).await)
        .await
        .unwrap();
    drop(stream);
    east.registry.set(vec![namespace("east", 2)]);
    east.ask(&key("wf", RUN), PauseWorkflow::default()).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, vec![continue_as_new()])
        .await;
    let successor = west.current("wf").await.unwrap();
    west.signal("wf", &successor, "late").await;

    let _pulling = east.pull().await;
    until("the signal reaches the winner", || async {
        signals(&east.history("wf", RUN).await) == ["late"]
    })
    .await;
    let is_zombie = east.read("wf", &successor, |run| run.execution_info.zombie);
    assert_eq!(is_zombie.await, Some(true));
    assert_eq!(east.current("wf").await.as_deref(), Some(RUN));
    let waits = |run: &MutableState| run.is_paused() && run.execution_info.workflow_task.is_none();
    assert_eq!(east.read("wf", RUN, waits).await, Some(true));
}

#[tokio::test]
async fn a_run_that_lost_its_id_does_not_replace_a_deleted_winner() {
    simulate();
    const WINNER: &str = "7b0c1f52-5d0e-4c55-9c0a-2f3f6f1a9e77";
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    world.fail_over("east", 2);
    east.start("wf", WINNER).await;
    let _west_pulls = west.pull().await;
    until("west has the winner", || async {
        west.current("wf").await.as_deref() == Some(WINNER)
    })
    .await;
    east.delete("wf", WINNER).await;

    let _east_pulls = east.pull().await;
    until("east has the end of the loser", || async {
        east.read("wf", RUN, MutableState::is_running).await == Some(false)
    })
    .await;
    assert_eq!(east.current("wf").await, None);
}

#[tokio::test]
async fn a_zombie_whose_winner_was_deleted_is_terminated() {
    simulate();
    const WINNER: &str = "7b0c1f52-5d0e-4c55-9c0a-2f3f6f1a9e77";
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    world.fail_over("east", 2);
    east.start("wf", WINNER).await;
    let _east_pulls = east.pull().await;
    until("east has the zombie", || async {
        east.read("wf", RUN, |_| ()).await.is_some()
    })
    .await;
    let shard = east.shard("wf").await;
    delete(&shard, &key("wf", WINNER)).await.unwrap();
    crate::reapply_task::reload_and_run_tasks(east).await;

    let _west_pulls = west.pull().await;
    until("west has the end of its run", || async {
        west.read("wf", RUN, MutableState::is_running).await == Some(false)
    })
    .await;
    assert_eq!(
        [west.current("wf").await, east.current("wf").await],
        [None, None]
    );
}

#[tokio::test]
async fn rows_of_a_namespace_that_the_reader_does_not_have_are_left_out() {
    simulate();
    let world = World::new(1, 1).await;
    let with_another = Namespace {
        clusters: vec!["west".into(), "north".into()],
        ..namespace("west", 1)
    };
    world.west.registry.set(vec![with_another]);
    world.west.start("wf", RUN).await;
    let shard = world.west.shard("wf").await;
    let end = *shard.replication_watermark().borrow();
    assert_eq!(
        shard
            .replication_read(0.into(), end, 9)
            .await
            .unwrap()
            .len(),
        1
    );
    let first = Stream::open(&world).await.messages.message().await;
    let Sent::Messages(first) = first.unwrap().unwrap().attributes.unwrap();
    assert!(first.replication_tasks.is_empty() && first.exclusive_high_watermark >= end.get());
}

#[tokio::test]
async fn a_run_comes_back_to_the_cluster_that_wrote_its_beginning() {
    simulate();
    let world = World::new(1, 1).await;
    world.west.start("wf", RUN).await;
    world.west.signal("wf", RUN, "west").await;
    let joined = Stream::open(&world).await.next(Type::HistoryV2Task).await;
    assert!(
        matches!(&joined.attributes, Some(Attributes::HistoryTaskAttributes(a)) if a.events_batches.len() == 2)
    );
    apply(&world, &joined).await.unwrap();
    equal(&world, "wf", RUN).await;
    world.fail_over("east", 2);
    world
        .west
        .shard("wf")
        .await
        .delete_run(&key("wf", RUN))
        .await
        .unwrap();
    world.east.signal("wf", RUN, "east").await;
    let _pulling = world.west.pull().await;
    equal(&world, "wf", RUN).await;
    assert_eq!(
        signals(&world.west.history("wf", RUN).await),
        ["west", "east"]
    );
}
