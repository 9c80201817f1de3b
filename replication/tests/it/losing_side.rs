//! State of a run after its losing branch arrives: activities, schedules and deletions. No background
//! comparison runs here, so the streams alone must make the clusters converge.

use cluster_core::{
    MutableState, Start, TaskKind,
    component::{
        activity::{
            ActivityRef, CompleteActivity, FailActivity, Heartbeat, PauseActivity, Selection,
            StartActivity,
        },
        close::Terminate,
        schedule::{PatchSchedule, ReportActions},
    },
};
use proto_messages::{
    meridian::record::v1::{self as stored, ActionStarted, ScheduleReported},
    schedule,
    temporal::api::{
        command::v1::command::Attributes,
        common::v1::{Payload, Payloads, RetryPolicy, WorkflowType},
        enums::v1::ScheduleOverlapPolicy,
        failure::v1::Failure,
        schedule::v1::{
            BackfillRequest, IntervalSpec, Schedule, ScheduleAction, SchedulePatch, ScheduleSpec,
            ScheduleState, TriggerImmediatelyRequest, schedule_action::Action,
        },
        taskqueue::v1::TaskQueue,
        workflowservice::v1::{DescribeActivityExecutionRequest, StartWorkflowExecutionRequest},
    },
};
use proto_replication::meridian::replication::v1::ApplyRequest;
use scenarios_sim::test_env::simulate;

use crate::{
    forms::Stream,
    reapplying::RUN,
    two_clusters::{equal, schedule_activity},
    world::{Cluster, World, key, namespace},
};

pub const SCHEDULE: &str = "temporal-sys-scheduler:bill";

/// Applies every task of one cluster to the other, one at a time.
pub async fn deliver(from: &Cluster, to: &Cluster) {
    for task in Stream::all(from, to).await {
        let request = ApplyRequest {
            shard_id: 1,
            source_cluster: from.remotes.clusters().current_name().to_string(),
            task: Some(task),
            ..Default::default()
        };
        to.client.apply(request).await.unwrap();
    }
}

pub async fn exchange(first: &Cluster, second: &Cluster) {
    for _ in 0..2 {
        deliver(first, second).await;
        deliver(second, first).await;
    }
}

fn progress(text: &'static str) -> Option<Payloads> {
    let payload = Payload {
        data: text.into(),
        ..Default::default()
    };
    Some(Payloads {
        payloads: vec![payload],
    })
}

fn pay() -> ActivityRef {
    ActivityRef::Id("pay".into())
}

pub async fn start_attempt(cluster: &Cluster, attempt: i32) {
    let start = StartActivity {
        scheduled_event_id: 5.into(),
        attempt,
        stamp: 0,
        request_id: format!("poll-{attempt}"),
        identity: "worker".into(),
    };
    cluster.ask(&key("wf", RUN), start).await;
}

pub async fn pause(cluster: &Cluster) {
    let pause = PauseActivity {
        activities: Selection::All,
        identity: "operator".into(),
        reason: "it pays twice".into(),
        request_id: "pause".into(),
    };
    cluster.ask(&key("wf", RUN), pause).await;
}

/// Both clusters have an activity in its second attempt. East has taken over, unknown to west.
pub async fn with_activity() -> World {
    let world = World::new(1, 1).await;
    let west = &world.west;
    let mut command = schedule_activity("pay");
    if let Some(Attributes::ScheduleActivityTaskCommandAttributes(a)) = &mut command.attributes {
        a.retry_policy = Some(RetryPolicy::default());
    }
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, vec![command]).await;
    start_attempt(west, 1).await;
    let fail = FailActivity {
        activity: pay(),
        failure: Some(Failure::default()),
        last_heartbeat_details: progress("row 900"),
        identity: "worker".into(),
    };
    west.ask(&key("wf", RUN), fail).await;
    west.send_again("wf", RUN).await;
    deliver(west, &world.east).await;
    west.forget_backlog("wf", "east/1").await;
    world.east.registry.set(vec![namespace("east", 2)]);
    world
}

pub async fn assert_activity(world: &World, is_paused: bool, details: &'static str) {
    for cluster in [&world.west, &world.east] {
        let state = |run: &MutableState| {
            let a = &run.activities[&5.into()];
            (a.attempt, a.pause.is_some(), a.heartbeat_details.clone())
        };
        let expected = (2, is_paused, progress(details));
        assert_eq!(cluster.read("wf", RUN, state).await, Some(expected));
    }
    equal(world, "wf", RUN).await;
}

#[tokio::test]
async fn a_pause_on_the_losing_side_reaches_the_winner_in_either_order() {
    simulate();
    for is_loser_first in [true, false] {
        let world = with_activity().await;
        world.west.signal("wf", RUN, "west").await;
        pause(&world.west).await;
        world.east.signal("wf", RUN, "east").await;
        world.fail_over("east", 2);
        match is_loser_first {
            true => exchange(&world.west, &world.east).await,
            false => exchange(&world.east, &world.west).await,
        }
        assert_activity(&world, true, "row 900").await;
    }
}

#[tokio::test]
async fn an_active_cluster_keeps_its_pause_when_the_other_branch_wins() {
    simulate();
    let world = with_activity().await;
    world.west.signal("wf", RUN, "west").await;
    world.east.signal("wf", RUN, "east").await;
    world.fail_over("west", 11);
    pause(&world.west).await;
    exchange(&world.east, &world.west).await;
    assert_activity(&world, true, "row 900").await;
}

#[tokio::test]
async fn an_activity_that_only_the_losing_branch_completed_gets_its_state_back() {
    simulate();
    let world = with_activity().await;
    start_attempt(&world.west, 2).await;
    let complete = CompleteActivity {
        activity: pay(),
        result: None,
        identity: "worker".into(),
    };
    world.west.ask(&key("wf", RUN), complete).await;
    world.east.signal("wf", RUN, "east").await;
    world.fail_over("east", 2);
    exchange(&world.east, &world.west).await;
    assert_activity(&world, false, "row 900").await;
}

#[tokio::test]
async fn the_winners_own_attempt_replaces_that_of_the_losing_side() {
    simulate();
    let world = with_activity().await;
    for (cluster, details) in [(&world.east, "east"), (&world.west, "west")] {
        start_attempt(cluster, 2).await;
        let heartbeat = Heartbeat {
            activity: pay(),
            details: progress(details),
            identity: "worker".into(),
        };
        cluster.ask(&key("wf", RUN), heartbeat).await;
        cluster.signal("wf", RUN, details).await;
    }
    world.fail_over("east", 2);
    exchange(&world.east, &world.west).await;
    assert_activity(&world, false, "east").await;
}

#[tokio::test]
async fn a_run_that_the_winner_keeps_returns_to_the_cluster_that_deleted_it() {
    simulate();
    let world = with_activity().await;
    world.west.ask(&key("wf", RUN), Terminate::default()).await;
    world.west.delete("wf", RUN).await;
    world.fail_over("east", 2);
    deliver(&world.west, &world.east).await;
    deliver(&world.east, &world.west).await;
    let is_open = world.west.read("wf", RUN, MutableState::is_running);
    assert_eq!(is_open.await, Some(true));
    assert_activity(&world, false, "row 900").await;
}

/// Both clusters have a paused hourly schedule. East has taken over, unknown to west.
pub async fn with_schedule() -> World {
    let hourly = IntervalSpec {
        interval: Some(prost_types::Duration {
            seconds: 3_600,
            nanos: 0,
        }),
        phase: None,
    };
    let input = stored::Schedule {
        schedule: Some(Schedule {
            spec: Some(ScheduleSpec {
                interval: vec![hourly],
                ..Default::default()
            }),
            action: Some(ScheduleAction {
                action: Some(Action::StartWorkflow(Default::default())),
            }),
            state: Some(ScheduleState {
                paused: true,
                ..Default::default()
            }),
            policies: None,
        }),
        ..Default::default()
    };
    let request = StartWorkflowExecutionRequest {
        workflow_type: Some(WorkflowType {
            name: schedule::WORKFLOW_TYPE.into(),
        }),
        task_queue: Some(TaskQueue {
            name: schedule::TASK_QUEUE.into(),
            ..Default::default()
        }),
        input: Some(Payloads {
            payloads: vec![schedule::payload(&input)],
        }),
        ..Default::default()
    };
    let start = Start {
        key: key(SCHEDULE, RUN),
        request: Box::new(request),
        ..Default::default()
    };
    let world = World::new(1, 1).await;
    world.west.begin(start).await;
    deliver(&world.west, &world.east).await;
    world.west.forget_backlog(SCHEDULE, "east/1").await;
    world.east.registry.set(vec![namespace("east", 2)]);
    world
}

pub async fn patch(cluster: &Cluster, request_id: &str, patch: SchedulePatch) {
    let request = PatchSchedule {
        patch,
        request_id: request_id.into(),
        ..Default::default()
    };
    cluster.ask(&key(SCHEDULE, RUN), request).await;
}

/// Backfills the hours 1 to 4 of 1970, and triggers at hours 7 and 8. Reports the starts at these
/// hours as done, each in a batch of its own.
pub async fn backfill_and_trigger(cluster: &Cluster, done: &[i64]) {
    let hour = |n: i64| {
        Some(prost_types::Timestamp {
            seconds: n * 3_600,
            nanos: 0,
        })
    };
    let overlap_policy = ScheduleOverlapPolicy::AllowAll.into();
    let backfill = SchedulePatch {
        backfill_request: vec![BackfillRequest {
            start_time: hour(1),
            end_time: hour(4),
            overlap_policy,
        }],
        ..Default::default()
    };
    patch(cluster, "backfill", backfill).await;
    for at in [7, 8] {
        let trigger = SchedulePatch {
            trigger_immediately: Some(TriggerImmediatelyRequest {
                overlap_policy,
                scheduled_time: hour(at),
            }),
            ..Default::default()
        };
        patch(cluster, &format!("trigger-{at}"), trigger).await;
    }
    for (hour, request_id) in starting(cluster).await {
        let started = vec![ActionStarted {
            request_id,
            run_id: format!("run-{hour}"),
        }];
        let report = ReportActions {
            reported: ScheduleReported {
                started,
                closed: Vec::new(),
            },
            ..Default::default()
        };
        if done.contains(&hour) {
            cluster.ask(&key(SCHEDULE, RUN), report).await;
        }
    }
}

/// The hours and request ids of the workflows that the schedule is about to start.
pub async fn starting(cluster: &Cluster) -> Vec<(i64, String)> {
    let starts = |run: &MutableState| run.schedule.as_deref().unwrap().starting.clone();
    let starts = cluster.read(SCHEDULE, RUN, starts).await.unwrap();
    let hour_and_id = |s: stored::ScheduledStart| (s.nominal / 3_600_000_000_000, s.request_id);
    let mut starts: Vec<_> = starts.into_iter().map(hour_and_id).collect();
    starts.sort();
    starts
}

#[tokio::test]
async fn only_the_unfinished_part_of_a_losing_backfill_or_trigger_runs_again() {
    simulate();
    // The patches reach the active cluster by the stream, from the standby, or from its own branch.
    for way in ["stream", "standby", "own branch"] {
        let world = with_schedule().await;
        let (west, east) = (&world.west, &world.east);
        backfill_and_trigger(west, &[1, 3, 7]).await;
        let unfinished = starting(west).await;
        assert_eq!(
            unfinished.iter().map(|s| s.0).collect::<Vec<_>>(),
            [2, 4, 8]
        );
        patch(east, "east", SchedulePatch::default()).await;
        let (active, name, version) = match way {
            "own branch" => (west, "west", 11),
            _ => (east, "east", 2),
        };
        world.fail_over(name, version);
        match way {
            "stream" => exchange(west, east).await,
            _ => exchange(east, west).await,
        }
        // Any request makes the schedule decide.
        patch(active, "tick", SchedulePatch::default()).await;
        assert_eq!(starting(active).await, unfinished, "{way}");
    }
}

#[tokio::test]
async fn an_active_cluster_that_is_only_behind_never_sees_a_finished_backfill_as_pending() {
    simulate();
    let world = with_schedule().await;
    backfill_and_trigger(&world.west, &[1, 2, 3, 4, 7, 8]).await;
    world.fail_over("east", 2);
    // A stream to a Temporal cluster has one batch in each task.
    let tasks = Stream::all_as(&world.west, &world.east, false).await;
    assert!(tasks.len() > 3);
    for task in &tasks {
        crate::forms::apply(&world, task).await.unwrap();
        let is_acting = |run: &MutableState| {
            let tasks = run.pending_tasks(&Default::default());
            tasks
                .iter()
                .any(|t| matches!(t.kind, TaskKind::ScheduleActions { .. }))
        };
        assert_eq!(world.east.read(SCHEDULE, RUN, is_acting).await, Some(false));
    }
    equal(&world, SCHEDULE, RUN).await;
}

#[tokio::test]
async fn a_reapplied_termination_replicates_the_last_heartbeat_of_a_standalone_activity() {
    simulate();
    use crate::standalone::{ID, start, take, termination};

    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.begin(start(RUN)).await;
    deliver(west, east).await;
    west.ask(&key(ID, RUN), termination()).await;
    world.fail_over("east", 2);
    take(east).await;
    let heartbeat = Heartbeat {
        activity: ActivityRef::Id("wash".into()),
        details: progress("plate 7"),
        identity: "worker".into(),
    };
    east.ask(&key(ID, RUN), heartbeat).await;
    // East closes the run before it sends anything, so only history can carry the heartbeat.
    exchange(west, east).await;
    let wanted = DescribeActivityExecutionRequest {
        include_heartbeat_details: true,
        ..Default::default()
    };
    for cluster in [east, west] {
        let describe = |run: &MutableState| run.describe_activity(&wanted, Default::default());
        let described = cluster.read(ID, RUN, describe).await.flatten();
        let info = described.unwrap().info.unwrap();
        assert!(info.close_time.is_some());
        assert_eq!(info.heartbeat_details, progress("plate 7"));
    }
}
