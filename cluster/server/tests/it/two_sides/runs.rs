//! What is under way in a run when its namespace moves.

use std::time::Duration;

use proto_messages::temporal::api::{
    command::v1::{
        Command, FailWorkflowExecutionCommandAttributes, StartTimerCommandAttributes,
        command::Attributes,
    },
    common::v1::{Payloads, RetryPolicy},
    enums::v1::{
        CommandType, EventType as E, QueryResultType, WorkflowIdConflictPolicy,
        WorkflowIdReusePolicy as Reuse,
    },
    failure::v1::{Failure, failure::FailureInfo},
    history::v1::{WorkflowExecutionStartedEventAttributes, history_event},
    query::v1::WorkflowQuery,
    taskqueue::v1::StickyExecutionAttributes,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use super::pair::*;
use crate::cluster::{Cluster, activity, poll_request, stop, until, within};

fn seconds(seconds: u64) -> Option<prost_types::Duration> {
    Duration::from_secs(seconds).try_into().ok()
}

fn something() -> Option<Payloads> {
    let payloads = vec![Default::default()];
    Some(Payloads { payloads })
}

fn failure() -> Option<Failure> {
    Some(Failure {
        failure_info: Some(FailureInfo::ApplicationFailureInfo(Default::default())),
        message: "no luck".into(),
        ..Default::default()
    })
}

fn failing() -> Vec<Command> {
    let attributes = FailWorkflowExecutionCommandAttributes { failure: failure() };
    let attributes = Attributes::FailWorkflowExecutionCommandAttributes(attributes);
    command(CommandType::FailWorkflowExecution, attributes)
}

fn continuing() -> Vec<Command> {
    let attributes =
        Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Default::default());
    command(CommandType::ContinueAsNewWorkflowExecution, attributes)
}

fn first_event(task: &WorkflowTask) -> &WorkflowExecutionStartedEventAttributes {
    match &task.history.as_ref().unwrap().events[0].attributes {
        Some(history_event::Attributes::WorkflowExecutionStartedEventAttributes(a)) => a,
        other => panic!("{other:?}"),
    }
}

/// A query is answered by a worker of this cluster.
pub(super) async fn query(cluster: &Cluster, id: &str) {
    let request = api::QueryWorkflowRequest {
        namespace: "orders".into(),
        execution: run(id, ""),
        query: Some(WorkflowQuery {
            query_type: "state".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let (mut client, mut worker) = (cluster.workflows(), cluster.workflows());
    let (answer, ()) = tokio::join!(client.query_workflow(within(request, 30_000)), async {
        let answer = api::RespondQueryTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: cluster.task(id).await.task_token,
            completed_type: QueryResultType::Answered.into(),
            query_result: something(),
            ..Default::default()
        };
        worker.respond_query_task_completed(answer).await.unwrap();
    });
    assert_eq!(answer.unwrap().into_inner().query_result, something());
}

#[tokio::test]
async fn a_run_goes_there_and_back_with_its_signals_and_without_its_worker() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("a")).await;
    west.work("a", vec![]).await;
    alike(&west, &east, &["a"]).await;
    query(&west, "a").await;
    query(&east, "a").await;
    west.signal("a").await;
    let mut sticky = completion(&west.task("a").await);
    sticky.sticky_attributes = Some(StickyExecutionAttributes {
        worker_task_queue: queue("sticky"),
        schedule_to_start_timeout: seconds(600),
    });
    west.answer(sticky).await;

    fail_over(&west, &east, &["a"]).await;
    query(&east, "a").await;
    east.signal("a").await;
    for attempt in 1..=2 {
        let task = east.task("a").await;
        assert_eq!(task.attempt, attempt);
        let failed = api::RespondWorkflowTaskFailedRequest {
            task_token: task.task_token,
            ..Default::default()
        };
        east.workflows()
            .respond_workflow_task_failed(failed)
            .await
            .unwrap();
    }
    let failed = async |c: &Cluster| versions_of(&c.events("a", "").await, E::WorkflowTaskFailed);
    until("west knows of the failure", async || {
        failed(&west).await == [2]
    })
    .await;

    fail_over(&east, &west, &[]).await;
    assert_eq!(west.work("a", vec![]).await.attempt, 1);
    alike(&west, &east, &["a"]).await;
    query(&east, "a").await;
    west.signal("a").await;
    west.work("a", completing()).await;
    alike(&west, &east, &["a"]).await;
    let events = east.events("a", "").await;
    assert_eq!(
        versions_of(&events, E::WorkflowExecutionSignaled),
        [1, 2, 11]
    );
    assert_eq!(
        versions_of(&events, E::WorkflowTaskCompleted),
        [1, 1, 11, 11]
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn ids_are_taken_and_runs_are_ended_reset_and_continued_on_the_other_side() {
    simulate();
    let (west, east) = replicating().await;
    let all = ["completed", "failed", "replaced", "ended", "reset", "chain"];
    let commands = [
        completing(),
        failing(),
        vec![],
        vec![],
        vec![],
        continuing(),
    ];
    let mut runs = Vec::new();
    for (id, commands) in all.into_iter().zip(commands) {
        runs.push(west.begin(starting(id)).await);
        west.work(id, commands).await;
    }
    fail_over(&west, &east, &all).await;

    for (id, policy, code) in [
        ("failed", Reuse::RejectDuplicate, Code::AlreadyExists),
        (
            "completed",
            Reuse::AllowDuplicateFailedOnly,
            Code::AlreadyExists,
        ),
        ("replaced", Reuse::AllowDuplicate, Code::AlreadyExists),
        ("failed", Reuse::AllowDuplicateFailedOnly, Code::Ok),
        ("completed", Reuse::AllowDuplicate, Code::Ok),
    ] {
        let mut request = starting(id);
        request.set_workflow_id_reuse_policy(policy);
        let started = east.workflows().start_workflow_execution(request).await;
        let found = started.map_or_else(|refused| refused.code(), |_| Code::Ok);
        assert_eq!(found, code, "{id} {policy:?}");
    }
    let mut replacing = starting("replaced");
    replacing.set_workflow_id_conflict_policy(WorkflowIdConflictPolicy::TerminateExisting);
    east.begin(replacing).await;
    let end = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("ended", ""),
        ..Default::default()
    };
    east.workflows()
        .terminate_workflow_execution(end)
        .await
        .unwrap();
    let new_run = east.reset("reset").await;
    let task = east.work("reset", completing()).await;
    assert_eq!(task.workflow_execution.unwrap().run_id, new_run);
    let second = east.work("chain", continuing()).await;
    assert_eq!(first_event(&second).continued_execution_run_id, runs[5]);
    let third = east.work("chain", completing()).await;
    assert_eq!(first_event(&third).first_execution_run_id, runs[5]);

    alike(&west, &east, &all).await;
    for (id, run_id) in all.into_iter().zip(&runs).skip(2).take(3) {
        let events = west.events(id, run_id).await;
        assert_eq!(
            versions_of(&events, E::WorkflowExecutionTerminated),
            [2],
            "{id}"
        );
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn timers_cron_and_retries_that_began_to_wait_on_one_side_end_on_the_other() {
    simulate();
    let (west, east) = replicating().await;
    let cron = |id| api::StartWorkflowExecutionRequest {
        cron_schedule: "@every 5s".into(),
        ..starting(id)
    };
    west.begin(cron("next")).await;
    west.work("next", completing()).await;
    west.begin(cron("first")).await;
    let mut retried = starting("retried");
    retried.retry_policy = Some(RetryPolicy {
        initial_interval: seconds(5),
        ..Default::default()
    });
    west.begin(retried).await;
    west.work("retried", failing()).await;
    west.begin(starting("timer")).await;
    let timer = Attributes::StartTimerCommandAttributes(StartTimerCommandAttributes {
        timer_id: "t".into(),
        start_to_fire_timeout: seconds(5),
    });
    west.work("timer", command(CommandType::StartTimer, timer))
        .await;
    fail_over(&west, &east, &[]).await;

    for (id, attempt, continues, ends_wait) in [
        ("next", 1, true, E::WorkflowTaskScheduled),
        ("first", 1, false, E::WorkflowTaskScheduled),
        ("retried", 2, true, E::WorkflowTaskScheduled),
        ("timer", 1, false, E::TimerFired),
    ] {
        let task = east.task(id).await;
        let first = first_event(&task);
        assert_eq!(first.attempt, attempt, "{id}");
        assert_eq!(
            !first.continued_execution_run_id.is_empty(),
            continues,
            "{id}"
        );
        let events = task.history.unwrap().events;
        assert_eq!(
            (events[0].version, versions_of(&events, ends_wait)),
            (1, vec![2]),
            "{id}"
        );
    }
    stop([west, east]).await;
}

async fn attempt(cluster: &Cluster) -> api::PollActivityTaskQueueResponse {
    let request = api::PollActivityTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: poll_request().task_queue,
        ..Default::default()
    };
    let mut client = cluster.workflows();
    let polled = client.poll_activity_task_queue(within(request, 30_000));
    polled.await.unwrap().into_inner()
}

async fn heartbeat(cluster: &Cluster, task: &api::PollActivityTaskQueueResponse) {
    let request = api::RecordActivityTaskHeartbeatRequest {
        task_token: task.task_token.clone(),
        details: something(),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    client
        .record_activity_task_heartbeat(request)
        .await
        .unwrap();
}

#[tokio::test]
async fn an_activity_keeps_its_progress_its_pause_and_its_token_from_side_to_side() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("a")).await;
    west.work("a", vec![activity("charge")]).await;
    let first = attempt(&west).await;
    heartbeat(&west, &first).await;
    let failed = api::RespondActivityTaskFailedRequest {
        task_token: first.task_token,
        failure: failure(),
        ..Default::default()
    };
    west.workflows()
        .respond_activity_task_failed(failed)
        .await
        .unwrap();
    let pause = api::PauseActivityRequest {
        namespace: "orders".into(),
        execution: run("a", ""),
        activity: Some(api::pause_activity_request::Activity::Id("charge".into())),
        ..Default::default()
    };
    west.workflows().pause_activity(pause).await.unwrap();
    alike(&west, &east, &["a"]).await;
    let pending =
        async |cluster: &Cluster| cluster.describe("a").await.pending_activities.remove(0);
    until("east has the pause", async || pending(&east).await.paused).await;
    let seen = pending(&east).await;
    assert_eq!(
        (seen.heartbeat_details, seen.last_failure),
        (something(), failure())
    );

    fail_over(&west, &east, &[]).await;
    assert!(pending(&east).await.paused);
    let unpause = api::UnpauseActivityRequest {
        namespace: "orders".into(),
        execution: run("a", ""),
        activity: Some(api::unpause_activity_request::Activity::Id("charge".into())),
        ..Default::default()
    };
    east.workflows().unpause_activity(unpause).await.unwrap();
    let second = attempt(&east).await;
    assert_eq!(
        (second.attempt, &second.heartbeat_details),
        (2, &something())
    );
    for (from, to) in [(&east, &west), (&west, &east), (&east, &west)] {
        heartbeat(from, &second).await;
        let heard = pending(from).await.last_heartbeat_time;
        until("the heartbeat arrives", async || {
            pending(to).await.last_heartbeat_time == heard
        })
        .await;
        fail_over(from, to, &[]).await;
    }
    let completed = api::RespondActivityTaskCompletedRequest {
        task_token: second.task_token,
        ..Default::default()
    };
    west.workflows()
        .respond_activity_task_completed(completed)
        .await
        .unwrap();
    let events = west.task("a").await.history.unwrap().events;
    assert_eq!(versions_of(&events, E::ActivityTaskCompleted), [21]);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_copy_that_an_operator_removes_stays_in_the_other_cluster() {
    simulate();
    use proto_replication::temporal::server::api::adminservice::v1::DeleteWorkflowExecutionRequest;

    let (west, east) = replicating().await;
    let run_id = west.begin(starting("a")).await;
    alike(&west, &east, &["a"]).await;
    let request = DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution: run("a", &run_id),
        ..Default::default()
    };
    west.admin()
        .delete_workflow_execution(request)
        .await
        .unwrap();
    assert!(west.events("a", &run_id).await.is_empty());
    // A deletion would come before what is written next of the same id.
    west.begin(starting("a")).await;
    alike(&west, &east, &["a"]).await;
    assert!(!east.events("a", &run_id).await.is_empty());
    stop([west, east]).await;
}
