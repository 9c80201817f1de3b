//! Runs that cross from one cluster to another, and back, and apart.

use cluster_core::{
    MutableState,
    component::{
        activity::{ActivityRef, Heartbeat, StartActivity},
        close::Terminate,
    },
};
use cluster_runtime::Settings;
use proto_messages::temporal::{
    api::{
        command::v1::{
            Command, RequestCancelActivityTaskCommandAttributes,
            ScheduleActivityTaskCommandAttributes, command::Attributes as CommandAttributes,
        },
        common::v1::{ActivityType, Payloads, WorkflowExecution},
        enums::v1::{CommandType, WorkflowExecutionStatus},
        history::v1::history_event::Attributes,
        taskqueue::v1::TaskQueue,
    },
    server::api::enums::v1::ReplicationTaskType,
};
use proto_replication::{
    meridian::replication::v1::{ApplyRequest, GetShardHistoryDigestsRequest, HistoryDigest},
    temporal::server::api::{
        adminservice::v1::SyncWorkflowStateRequest,
        replication::v1::{
            BackfillHistoryTaskAttributes, ReplicationTask, replication_task,
            versioned_transition_artifact::StateAttributes,
        },
    },
};
use replication_peer::{digest::same, wire};
use scenarios_sim::test_env::simulate;

use futures::FutureExt;
use replication::sender::BY_STATE;

use crate::world::{Cluster, NAMESPACE, World, key, outline, until};

const RUN: &str = "0b7e2b30-4c9c-4f6a-9a6c-d4c1a5b0e001";
const OTHER: &str = "0b7e2b30-4c9c-4f6a-9a6c-d4c1a5b0e002";

pub async fn digest(cluster: &Cluster, workflow: &str, run: &str) -> HistoryDigest {
    let shard = cluster.shard(workflow).await.id();
    let request = GetShardHistoryDigestsRequest {
        shard_id: shard.get(),
        namespace_id: NAMESPACE.to_owned(),
        executions: vec![WorkflowExecution {
            workflow_id: workflow.to_owned(),
            run_id: run.to_owned(),
        }],
    };
    cluster
        .client
        .get_shard_history_digests(request)
        .await
        .unwrap()
        .digests
        .remove(0)
}

pub async fn equal(world: &World, workflow: &str, run: &str) {
    let waiting = until("histories are equal", || async {
        let (west, east) = (
            digest(&world.west, workflow, run).await,
            digest(&world.east, workflow, run).await,
        );
        let is_open = west.buffered_events > 0 || east.buffered_events > 0;
        let is_same = same(&west, &east)
            || is_open && west.items == east.items && west.history_digest == east.history_digest;
        west.found && is_same
    });
    if std::panic::AssertUnwindSafe(waiting)
        .catch_unwind()
        .await
        .is_err()
    {
        let (west, east) = (
            world.west.history(workflow, run).await,
            world.east.history(workflow, run).await,
        );
        panic!(
            "{workflow} {run}\nwest {:#?}\neast {:#?}",
            outline(&west),
            outline(&east)
        );
    }
}

pub fn signals(events: &[proto_messages::temporal::api::history::v1::HistoryEvent]) -> Vec<String> {
    let name = |attributes: &Attributes| match attributes {
        Attributes::WorkflowExecutionSignaledEventAttributes(a) => Some(a.signal_name.clone()),
        _ => None,
    };
    events
        .iter()
        .filter_map(|e| e.attributes.as_ref().and_then(name))
        .collect()
}

#[tokio::test]
async fn what_one_cluster_writes_the_other_has() {
    simulate();
    // Four shards to two: every workflow finds its shard.
    let world = World::new(4, 2).await;
    let pulling = world.connect().await;
    for n in 0..8 {
        let (workflow, run) = (format!("wf-{n}"), format!("{}{n}", &RUN[..35]));
        world.west.start(&workflow, &run).await;
        world.west.signal(&workflow, &run, "one").await;
        equal(&world, &workflow, &run).await;
        assert_eq!(world.east.current(&workflow).await, Some(run));
    }
    let close = Terminate {
        reason: "done".to_owned(),
        identity: "me".to_owned(),
        ..Default::default()
    };
    let run = format!("{}0", &RUN[..35]);
    world.west.ask(&key("wf-0", &run), close).await;
    equal(&world, "wf-0", &run).await;
    let status = world
        .east
        .read("wf-0", &run, |run| run.execution_info.status)
        .await;
    assert_eq!(status, Some(WorkflowExecutionStatus::Terminated));
    drop(pulling);
}

#[tokio::test]
async fn a_run_that_began_before_the_streams_is_fetched() {
    simulate();
    let world = World::new(1, 1).await;
    world.west.start("wf", RUN).await;
    for n in 0..5 {
        world.west.signal("wf", RUN, &n.to_string()).await;
    }
    world.west.forget_backlog("wf", "east/1").await;
    let pulling = world.connect().await;
    assert!(world.east.read("wf", RUN, |_| ()).await.is_none());
    world.west.signal("wf", RUN, "last").await;
    equal(&world, "wf", RUN).await;
    assert_eq!(signals(&world.east.history("wf", RUN).await).len(), 6);
    drop(pulling);
}

#[tokio::test]
async fn a_planned_failover_goes_on_in_one_line() {
    simulate();
    let world = World::new(1, 1).await;
    let pulling = world.connect().await;
    world.west.start("wf", RUN).await;
    world.west.start_task("wf", RUN, 2).await;
    world.west.signal("wf", RUN, "buffered").await;
    equal(&world, "wf", RUN).await;
    world.fail_over("east", 2);
    world.east.signal("wf", RUN, "there").await;
    equal(&world, "wf", RUN).await;
    world.fail_over("west", 11);
    world.west.signal("wf", RUN, "back").await;
    equal(&world, "wf", RUN).await;
    let history = world.west.history("wf", RUN).await;
    let versions: Vec<_> = history.iter().map(|e| e.version).collect();
    assert!(versions.is_sorted(), "{:?}", outline(&history));
    assert_eq!(versions.last(), Some(&11));
    // What west had buffered when it was left is not lost.
    until("the buffered signal is delivered", || async {
        let mut names = signals(&world.west.history("wf", RUN).await);
        names.sort();
        names == ["back", "buffered", "there"]
    })
    .await;
    equal(&world, "wf", RUN).await;
    drop(pulling);
}

#[tokio::test]
async fn after_a_partition_the_higher_version_wins_and_signals_survive() {
    simulate();
    let world = World::new(1, 1).await;
    let (west, east) = world.connect().await;
    world.west.start("wf", RUN).await;
    world.west.signal("wf", RUN, "shared").await;
    equal(&world, "wf", RUN).await;
    west.stop().await;
    east.stop().await;

    // West goes on without knowing; east takes over.
    world.west.signal("wf", RUN, "west-1").await;
    world.west.signal("wf", RUN, "west-2").await;
    world
        .east
        .registry
        .set(vec![crate::world::namespace("east", 2)]);
    world.east.signal("wf", RUN, "east").await;

    world.fail_over("east", 2);
    let pulling = world.connect().await;
    until("the losing signals are delivered again", || async {
        let mut names = signals(&world.east.history("wf", RUN).await);
        names.sort();
        names == ["east", "shared", "west-1", "west-2"]
    })
    .await;
    equal(&world, "wf", RUN).await;
    let history = world.west.history("wf", RUN).await;
    assert!(history.iter().all(|e| e.version == 1 || e.version == 2));
    assert_eq!(history.last().map(|e| e.version), Some(2));
    // Both keep the losing branch, and agree on where the two part.
    let branches = |run: &cluster_core::MutableState| {
        let mut branches: Vec<_> = run
            .versions
            .histories
            .iter()
            .map(|h| {
                h.items
                    .iter()
                    .map(|i| (i.event_id.get(), i.version.get()))
                    .collect::<Vec<_>>()
            })
            .collect();
        branches.sort();
        branches
    };
    let (west, east) = (
        world.west.read("wf", RUN, branches).await.unwrap(),
        world.east.read("wf", RUN, branches).await.unwrap(),
    );
    assert_eq!(west, east);
    assert_eq!(west.len(), 2, "{west:?}");
    drop(pulling);
}

#[tokio::test]
async fn of_two_runs_of_one_workflow_id_one_stays() {
    simulate();
    let world = World::new(1, 1).await;
    let (west, east) = world.connect().await;
    west.stop().await;
    east.stop().await;
    world.west.start("wf", RUN).await;
    world.west.signal("wf", RUN, "lost").await;
    world
        .east
        .registry
        .set(vec![crate::world::namespace("east", 2)]);
    world.east.start("wf", OTHER).await;

    world.fail_over("east", 2);
    let pulling = world.connect().await;
    equal(&world, "wf", OTHER).await;
    equal(&world, "wf", RUN).await;
    for cluster in [&world.west, &world.east] {
        assert_eq!(cluster.current("wf").await.as_deref(), Some(OTHER));
        let loser = cluster
            .read("wf", RUN, |run| {
                (run.is_running(), run.execution_info.status)
            })
            .await;
        assert_eq!(loser, Some((false, WorkflowExecutionStatus::Terminated)));
    }
    until("the signal reaches the run that stays", || async {
        signals(&world.west.history("wf", OTHER).await) == ["lost"]
    })
    .await;
    equal(&world, "wf", OTHER).await;
    drop(pulling);
}

#[tokio::test]
async fn chains_activities_and_deletes_cross_too() {
    simulate();
    chains_activities_and_deletes(World::new(1, 1).await).await;
    chains_activities_and_deletes(by_state().await).await;
}

#[tokio::test]
async fn what_a_backfill_names_and_does_not_bring_is_fetched() {
    simulate();
    let world = World::new(1, 1).await;
    world.west.start("wf", RUN).await;
    let first = world.west.history("wf", RUN).await;
    world.west.signal("wf", RUN, "left out").await;
    let items = world
        .west
        .read("wf", RUN, |run| {
            wire::items_to_wire(&run.versions.current().items)
        })
        .await;
    let backfill = BackfillHistoryTaskAttributes {
        namespace_id: NAMESPACE.into(),
        workflow_id: "wf".into(),
        run_id: RUN.into(),
        event_version_history: items.unwrap(),
        event_batches: vec![wire::events_to_blob(&first)],
        new_run_info: None,
    };
    let task = ReplicationTask {
        task_type: ReplicationTaskType::BackfillHistoryTask.into(),
        attributes: Some(replication_task::Attributes::BackfillHistoryTaskAttributes(
            backfill,
        )),
        ..Default::default()
    };
    let request = ApplyRequest {
        shard_id: 1,
        source_cluster: "west".into(),
        task: Some(task),
        ..Default::default()
    };
    world.east.client.apply(request).await.unwrap();
    assert_eq!(signals(&world.east.history("wf", RUN).await), ["left out"]);
}

pub async fn by_state() -> World {
    let world = World::new(1, 1).await;
    world
        .west
        .settings
        .publish(Settings::of([(BY_STATE.name(), true)]).published());
    world
}

#[tokio::test]
async fn a_peer_that_asks_for_state_gets_what_it_lacks() {
    simulate();
    let west = by_state().await.west;
    let mut wanted = SyncWorkflowStateRequest {
        namespace_id: NAMESPACE.into(),
        execution: Some(WorkflowExecution {
            workflow_id: "wf".into(),
            run_id: RUN.into(),
        }),
        ..Default::default()
    };
    let ask = async |wanted: &SyncWorkflowStateRequest| {
        let answer = west.client.sync_workflow_state(wanted.clone()).await;
        answer.map(|answer| answer.versioned_transition_artifact.unwrap())
    };
    assert_eq!(
        ask(&wanted).await.unwrap_err().code(),
        tonic::Code::NotFound
    );
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.signal("wf", RUN, "buffered").await;
    assert_eq!(
        ask(&wanted).await.unwrap_err().message(),
        "workflow has buffered events"
    );
    west.complete_task(
        "wf",
        RUN,
        3,
        ["ends", "stays"].map(schedule_activity).into(),
    )
    .await;
    let Some(StateAttributes::SyncWorkflowStateSnapshotAttributes(whole)) =
        ask(&wanted).await.unwrap().state_attributes
    else {
        panic!("no snapshot");
    };
    let info = whole.state.unwrap().execution_info.unwrap();
    wanted.versioned_transition = info.transition_history.last().copied();
    wanted.version_histories = info.version_histories;

    west.start_task("wf", RUN, 8).await;
    let cancel = Command {
        command_type: CommandType::RequestCancelActivityTask.into(),
        attributes: Some(
            CommandAttributes::RequestCancelActivityTaskCommandAttributes(
                RequestCancelActivityTaskCommandAttributes {
                    scheduled_event_id: 5,
                },
            ),
        ),
        ..Default::default()
    };
    west.complete_task("wf", RUN, 9, vec![schedule_activity("new"), cancel])
        .await;
    let artifact = ask(&wanted).await.unwrap();
    assert_eq!(
        wire::batch_from_blob(&artifact.event_batches[0])
            .unwrap()
            .first_event_id(),
        9.into()
    );
    let Some(StateAttributes::SyncWorkflowStateMutationAttributes(changed)) =
        artifact.state_attributes
    else {
        panic!("no mutation");
    };
    let changed = changed.state_mutation.unwrap();
    assert_eq!(
        Vec::from_iter(changed.updated_activity_infos.into_keys()),
        [11]
    );
    assert_eq!(
        changed.sub_state_machine_tombstone_batches[0]
            .state_machine_tombstones
            .len(),
        1
    );
}

async fn chains_activities_and_deletes(world: World) {
    let pulling = world.connect().await;
    world.west.start("wf", RUN).await;
    world.west.start_task("wf", RUN, 2).await;
    world
        .west
        .complete_task("wf", RUN, 3, vec![schedule_activity("a")])
        .await;
    equal(&world, "wf", RUN).await;

    // No event tells of a heartbeat.
    let activity = ActivityRef::Token {
        scheduled_event_id: 5.into(),
        attempt: 1,
        stamp: Some(0),
    };
    let start = StartActivity {
        scheduled_event_id: 5.into(),
        attempt: 1,
        stamp: 0,
        request_id: "poll".to_owned(),
        identity: "worker".to_owned(),
    };
    world.west.ask(&key("wf", RUN), start).await;
    let details = Payloads {
        payloads: vec![Default::default()],
    };
    let heartbeat = Heartbeat {
        activity,
        details: Some(details.clone()),
        identity: "worker".to_owned(),
    };
    world.west.ask(&key("wf", RUN), heartbeat).await;
    world.west.send_again("wf", RUN).await;
    until("the heartbeat is there", || async {
        let in_flight = |run: &MutableState| {
            let activity = &run.activities[&5.into()];
            (activity.is_started(), activity.heartbeat_details.clone())
        };
        world.east.read("wf", RUN, in_flight).await == Some((true, Some(details.clone())))
    })
    .await;

    // The run continues as another one, which comes with its end.
    world.west.signal("wf", RUN, "go").await;
    world.west.start_task("wf", RUN, 7).await;
    world
        .west
        .complete_task("wf", RUN, 8, vec![continue_as_new()])
        .await;
    let next = world.west.current("wf").await.unwrap();
    assert_ne!(next, RUN);
    equal(&world, "wf", RUN).await;
    equal(&world, "wf", &next).await;
    assert_eq!(world.east.current("wf").await, Some(next.clone()));

    world.west.delete("wf", RUN).await;
    until("the deleted run is gone", || async {
        world.east.read("wf", RUN, |_| ()).await.is_none()
    })
    .await;
    assert_eq!(world.east.current("wf").await, Some(next));
    drop(pulling);
}

#[tokio::test]
async fn a_resent_run_becomes_current_only_if_it_is_current_in_the_active_cluster() {
    simulate();
    let world = World::new(1, 1).await;
    let pulling = world.connect().await;
    for workflow in ["vacant", "current"] {
        world.west.start(workflow, RUN).await;
        let run = key(workflow, RUN);
        world.west.ask(&run, Terminate::default()).await;
        equal(&world, workflow, RUN).await;
        // As after the deletion of a run that had displaced this one.
        let vacate = async |txn: &mut cluster_shard::Txn| {
            txn.peek(&run.run_id).await?;
            txn.vacate_current(&run.run_id)
        };
        let both = [&world.east, &world.west];
        for cluster in &both[..if workflow == "vacant" { 2 } else { 1 }] {
            let shard = cluster.shard(workflow).await;
            let vacated = shard.replicate(&run.namespace_id, &run.workflow_id, vacate);
            vacated.await.unwrap();
        }
        world.west.send_again(workflow, RUN).await;
    }
    let is_current = || async { world.east.current("current").await.is_some() };
    until("the run is current again", is_current).await;
    assert_eq!(world.east.current("vacant").await, None);
    drop(pulling);
}

#[tokio::test]
async fn a_closed_run_is_brought_by_force() {
    simulate();
    let world = World::new(1, 1).await;
    world.west.start("wf", RUN).await;
    let close = Terminate {
        reason: "done".to_owned(),
        identity: "me".to_owned(),
        ..Default::default()
    };
    world.west.ask(&key("wf", RUN), close).await;
    world.west.forget_backlog("wf", "east/1").await;
    let pulling = world.connect().await;
    world.west.send_again("wf", RUN).await;
    equal(&world, "wf", RUN).await;
    assert_eq!(world.east.current("wf").await.as_deref(), Some(RUN));
    assert!(world.east.dlq.read("west", 0, 10).await.unwrap().is_empty());
    drop(pulling);
}

pub fn schedule_activity(id: &str) -> Command {
    Command {
        command_type: CommandType::ScheduleActivityTask as i32,
        attributes: Some(CommandAttributes::ScheduleActivityTaskCommandAttributes(
            ScheduleActivityTaskCommandAttributes {
                activity_id: id.to_owned(),
                activity_type: Some(ActivityType {
                    name: "type".to_owned(),
                }),
                task_queue: Some(TaskQueue {
                    name: "queue".to_owned(),
                    ..Default::default()
                }),
                start_to_close_timeout: Some(prost_types::Duration {
                    seconds: 60,
                    nanos: 0,
                }),
                heartbeat_timeout: Some(prost_types::Duration {
                    seconds: 30,
                    nanos: 0,
                }),
                ..Default::default()
            },
        )),
        ..Default::default()
    }
}

pub fn continue_as_new() -> Command {
    Command {
        command_type: CommandType::ContinueAsNewWorkflowExecution as i32,
        attributes: Some(
            CommandAttributes::ContinueAsNewWorkflowExecutionCommandAttributes(Default::default()),
        ),
        ..Default::default()
    }
}
