//! Standalone activities that are begun in one cluster and end in the other.

use proto_messages::temporal::api::{
    activity::v1::activity_execution_outcome::Value,
    common::v1::{ActivityType, Payload, Payloads},
    enums::v1::ActivityExecutionStatus as Status,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use super::pair::{fail_over, queue, replicating, starting};
use crate::cluster::{Cluster, register, settings, start, stop, until, within};

fn text(text: &'static str) -> Payloads {
    let payload = Payload {
        data: text.into(),
        ..Default::default()
    };
    Payloads {
        payloads: vec![payload],
    }
}

fn chore(id: &str) -> api::StartActivityExecutionRequest {
    api::StartActivityExecutionRequest {
        namespace: "orders".into(),
        activity_id: id.into(),
        request_id: id.into(),
        activity_type: Some(ActivityType {
            name: "Wash".into(),
        }),
        task_queue: queue(id),
        input: Some(text("dishes")),
        start_to_close_timeout: Some(prost_types::Duration {
            seconds: 600,
            nanos: 0,
        }),
        ..Default::default()
    }
}

impl Cluster {
    async fn give(&self, id: &str) -> String {
        let started = self.workflows().start_activity_execution(chore(id)).await;
        started.unwrap().into_inner().run_id
    }

    async fn take(&self, id: &str) -> api::PollActivityTaskQueueResponse {
        let request = api::PollActivityTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: queue(id),
            ..Default::default()
        };
        let polled = self
            .workflows()
            .poll_activity_task_queue(within(request, 30_000))
            .await;
        let task = polled.unwrap().into_inner();
        assert_eq!(
            (task.activity_id.as_str(), &task.input),
            (id, &Some(text("dishes")))
        );
        task
    }

    async fn finish(&self, task: api::PollActivityTaskQueueResponse) {
        let request = api::RespondActivityTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: task.task_token,
            result: Some(text(self.name)),
            ..Default::default()
        };
        self.workflows()
            .respond_activity_task_completed(request)
            .await
            .unwrap();
    }

    async fn chore(&self, id: &str) -> Result<api::DescribeActivityExecutionResponse, Code> {
        let request = api::DescribeActivityExecutionRequest {
            namespace: "orders".into(),
            activity_id: id.into(),
            ..Default::default()
        };
        let told = self.workflows().describe_activity_execution(request).await;
        told.map(tonic::Response::into_inner)
            .map_err(|status| status.code())
    }

    async fn outcome(&self, id: &str) -> Value {
        let request = api::PollActivityExecutionRequest {
            namespace: "orders".into(),
            activity_id: id.into(),
            ..Default::default()
        };
        let told = self
            .workflows()
            .poll_activity_execution(within(request, 30_000))
            .await;
        told.unwrap().into_inner().outcome.unwrap().value.unwrap()
    }

    async fn chores(&self, query: &str) -> Vec<(String, Status)> {
        let request = api::ListActivityExecutionsRequest {
            namespace: "orders".into(),
            query: query.into(),
            ..Default::default()
        };
        let page = self.workflows().list_activity_executions(request).await;
        let all = page.unwrap().into_inner().executions.into_iter();
        all.map(|one| (one.activity_id.clone(), one.status()))
            .collect()
    }
}

#[tokio::test]
async fn standalone_activities_go_on_in_the_other_cluster() {
    simulate();
    let (west, east) = replicating().await;
    // A workflow of the same id is another thing.
    west.begin(starting("taken")).await;
    let run_id = west.give("taken").await;
    west.give("waiting").await;
    let task = west.take("taken").await;
    assert_eq!(
        (&task.activity_run_id, &task.workflow_type),
        (&run_id, &None)
    );
    until("east knows of the attempt", async || {
        let told = east.chore("taken").await;
        told.is_ok_and(|told| told.info.unwrap().last_started_time.is_some())
    })
    .await;
    fail_over(&west, &east, &["taken", "temporal-sys-activity:waiting"]).await;
    assert_eq!(east.give("taken").await, run_id, "the same request again");
    let another = api::StartActivityExecutionRequest {
        request_id: "another".into(),
        ..chore("taken")
    };
    let refused = east.workflows().start_activity_execution(another).await;
    assert_eq!(refused.unwrap_err().code(), Code::AlreadyExists);
    // West waits for what east does.
    let (outcome, ()) = tokio::join!(west.outcome("taken"), east.finish(task));
    assert_eq!(outcome, Value::Result(text("east")));
    east.finish(east.take("waiting").await).await;
    for cluster in [&west, &east] {
        let query = "ActivityId STARTS_WITH 'wait' AND ActivityType = 'Wash'";
        until("lists tell of it", async || {
            cluster.chores(query).await == [("waiting".to_owned(), Status::Completed)]
        })
        .await;
        assert_eq!(cluster.chores("").await.len(), 2);
    }
    let refused = east
        .workflows()
        .start_workflow_execution(starting("temporal-sys-activity:waiting"))
        .await;
    assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_deleted_standalone_activity_goes_from_the_standby_whether_it_ran_or_had_ended() {
    simulate();
    let (west, east) = replicating().await;
    for id in ["ended", "running"] {
        west.give(id).await;
        let task = west.take(id).await;
        if id == "ended" {
            west.finish(task).await;
        }
        until("east has it", async || east.chore(id).await.is_ok()).await;
        let request = api::DeleteActivityExecutionRequest {
            namespace: "orders".into(),
            activity_id: id.into(),
            ..Default::default()
        };
        west.workflows()
            .delete_activity_execution(request)
            .await
            .unwrap();
        for cluster in [&west, &east] {
            until("it is gone", async || {
                cluster.chore(id).await == Err(Code::NotFound)
                    && cluster.chores("").await.is_empty()
            })
            .await;
        }
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn a_standalone_activity_is_paused_only_where_that_is_on() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    for (is_on, answer) in [
        ("false", Err(Code::Unimplemented)),
        ("true", Ok(Status::Paused)),
    ] {
        let dynamic = settings(
            folder.path(),
            &[("history.enableStandaloneActivityOperatorCommands", is_on)],
        );
        let west = start("west", |config| config.dynamic = dynamic).await;
        register(&west, "orders", &[]).await;
        west.give("held").await;
        let request = api::PauseActivityExecutionRequest {
            namespace: "orders".into(),
            activity_id: "held".into(),
            ..Default::default()
        };
        let paused = west.workflows().pause_activity_execution(request).await;
        let status = west.chore("held").await.unwrap().info.unwrap().status();
        assert_eq!(
            paused.map(|_| status).map_err(|refused| refused.code()),
            answer
        );
        stop([west]).await;
    }
}

#[tokio::test]
async fn operator_requests_to_a_standalone_activity_are_deduplicated_after_a_failover() {
    simulate();
    let (west, east) = replicating().await;
    west.give("held").await;
    let pause = api::PauseActivityExecutionRequest {
        namespace: "orders".into(),
        activity_id: "held".into(),
        request_id: "first".into(),
        ..Default::default()
    };
    let unpause = api::UnpauseActivityExecutionRequest {
        namespace: "orders".into(),
        activity_id: "held".into(),
        request_id: "first".into(),
        ..Default::default()
    };
    let east_has = async |status: Status| {
        let described = east.chore("held").await;
        described.is_ok_and(|described| described.info.unwrap().status() == status)
    };
    west.workflows()
        .pause_activity_execution(pause.clone())
        .await
        .unwrap();
    until("east has the pause", async || {
        east_has(Status::Paused).await
    })
    .await;
    west.workflows()
        .unpause_activity_execution(unpause.clone())
        .await
        .unwrap();
    until("east has the unpause", async || {
        east_has(Status::Running).await
    })
    .await;
    fail_over(&west, &east, &["temporal-sys-activity:held"]).await;
    east.workflows()
        .unpause_activity_execution(unpause)
        .await
        .unwrap();
    east.workflows()
        .pause_activity_execution(pause)
        .await
        .unwrap();
    assert!(east_has(Status::Running).await);
    stop([west, east]).await;
}
