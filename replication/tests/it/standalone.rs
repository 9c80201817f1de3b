//! Standalone activities in the form of a Temporal Server. West sends it, and so stands for one; `scenarios/interop` has a real one.

use cluster_core::{
    MutableState, Start,
    component::{
        activity::{ActivityRef, CompleteActivity, StartActivity},
        standalone::EndActivity,
    },
};
use proto_messages::{
    standalone,
    temporal::api::{
        enums::v1::WorkflowExecutionStatus as Status, taskqueue::v1::TaskQueue,
        workflowservice::v1::StartActivityExecutionRequest,
    },
};
use proto_replication::{
    meridian::replication::v1::Outcome,
    temporal::server::api::replication::v1::{
        ReplicationTask, replication_task::Attributes,
        versioned_transition_artifact::StateAttributes,
    },
};

use crate::{
    forms::{Stream, apply},
    reapplying::RUN,
    world::{Cluster, World, key},
};

pub const ID: &str = "temporal-sys-activity:wash";

pub fn start(run_id: &str) -> Start {
    let (request, activity) = standalone::start(StartActivityExecutionRequest {
        activity_id: "wash".into(),
        task_queue: Some(TaskQueue::default()),
        start_to_close_timeout: Some(prost_types::Duration {
            seconds: 600,
            nanos: 0,
        }),
        ..Default::default()
    });
    Start {
        key: key(ID, run_id),
        request: Box::new(request),
        activity: Some(Box::new(activity)),
        ..Default::default()
    }
}

pub fn termination() -> EndActivity {
    EndActivity {
        terminates: true,
        identity: "ann".into(),
        ..Default::default()
    }
}

/// Both have an activity that waits for a worker.
async fn begun() -> World {
    let world = World::new(1, 1).await;
    world.west.begin(start(RUN)).await;
    let task = latest(&world).await;
    for outcome in [Outcome::Applied, Outcome::Duplicate] {
        assert_eq!(apply(&world, &task).await.unwrap(), outcome);
    }
    world
}

/// West's last task.
async fn latest(world: &World) -> ReplicationTask {
    let mut tasks = Stream::all_as(&world.west, &world.east, false).await;
    let task = tasks.pop().unwrap();
    assert_eq!(task.raw_task_info.as_ref().unwrap().workflow_id, "wash");
    task
}

/// As a Temporal Server sends all but the first: with only what has changed, here nothing.
fn mutation(mut task: ReplicationTask) -> ReplicationTask {
    let Some(Attributes::SyncVersionedTransitionTaskAttributes(a)) = &mut task.attributes else {
        panic!("{task:?}");
    };
    let changed = StateAttributes::SyncWorkflowStateMutationAttributes(Default::default());
    a.versioned_transition_artifact
        .as_mut()
        .unwrap()
        .state_attributes = Some(changed);
    task
}

pub async fn take(cluster: &Cluster) {
    let stamp = cluster.read(ID, RUN, |run| run.activities.values().next().unwrap().stamp);
    let request = StartActivity {
        scheduled_event_id: standalone::SCHEDULED_EVENT.into(),
        attempt: 1,
        stamp: stamp.await.unwrap(),
        request_id: "take".into(),
        identity: "worker".into(),
    };
    cluster.ask(&key(ID, RUN), request).await;
}

async fn complete(cluster: &Cluster) {
    let request = CompleteActivity {
        activity: ActivityRef::Id("wash".into()),
        result: None,
        identity: "worker".into(),
    };
    cluster.ask(&key(ID, RUN), request).await;
}

async fn status(cluster: &Cluster) -> Option<Status> {
    cluster.read(ID, RUN, |run| run.execution_info.status).await
}

#[tokio::test]
async fn a_change_of_an_activity_has_the_whole_fetched_and_its_deletion_is_followed() {
    let world = begun().await;
    take(&world.west).await;
    let task = mutation(latest(&world).await);
    assert_eq!(apply(&world, &task).await.unwrap(), Outcome::Applied);
    let is_started = |run: &MutableState| run.activities.values().all(|a| a.is_started());
    assert_eq!(world.east.read(ID, RUN, is_started).await, Some(true));
    complete(&world.west).await;
    assert_eq!(apply(&world, &task).await.unwrap(), Outcome::Applied);
    assert_eq!(status(&world.east).await, Some(Status::Completed));
    world.west.delete(ID, RUN).await;
    assert_eq!(apply(&world, &task).await.unwrap(), Outcome::Skipped);
    assert_eq!(
        apply(&world, &latest(&world).await).await.unwrap(),
        Outcome::Applied
    );
    assert_eq!(status(&world.east).await, None);
}

#[tokio::test]
async fn an_activity_that_ended_here_runs_again_when_the_other_side_wins_without_an_event() {
    let world = begun().await;
    world.fail_over("east", 2);
    complete(&world.east).await;
    world.fail_over("west", 11);
    take(&world.west).await;
    assert_eq!(
        apply(&world, &latest(&world).await).await.unwrap(),
        Outcome::Applied
    );
    assert_eq!(status(&world.east).await, Some(Status::Running));
    complete(&world.west).await;
    assert_eq!(
        apply(&world, &latest(&world).await).await.unwrap(),
        Outcome::Applied
    );
    assert_eq!(status(&world.east).await, Some(Status::Completed));
}

#[tokio::test]
async fn of_an_activity_that_has_lost_a_termination_counts_and_a_result_does_not() {
    for (terminates, left) in [(true, Status::Terminated), (false, Status::Running)] {
        let world = begun().await;
        match terminates {
            true => world.west.ask(&key(ID, RUN), termination()).await,
            false => complete(&world.west).await,
        }
        world.fail_over("east", 2);
        take(&world.east).await;
        apply(&world, &latest(&world).await).await.unwrap();
        assert_eq!(status(&world.east).await, Some(left));
    }
}

#[tokio::test]
async fn a_termination_that_has_lost_leaves_the_next_activity_of_the_id_alone() {
    const NEXT: &str = "00000000-0000-0000-0000-00000000beef";
    let world = begun().await;
    world.west.ask(&key(ID, RUN), termination()).await;
    let lost = latest(&world).await;
    world.fail_over("east", 2);
    complete(&world.east).await;
    world.east.begin(start(NEXT)).await;
    apply(&world, &lost).await.unwrap();
    let is_running = world.east.read(ID, NEXT, MutableState::is_running);
    assert_eq!(is_running.await, Some(true));
}
