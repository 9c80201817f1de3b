//! Queries that reach a standby, as they do for a moment in every switchover.

use std::time::Duration;

use cluster_server::config::RedirectionPolicy;
use proto_messages::temporal::api::workflowservice::v1 as api;
use scenarios_sim::test_env::simulate;
use tonic::{Code, Request};

use crate::cluster::{Cluster, poll_request, register, start_with_worker, within};

/// Returns west, and its standby, in which the first workflow task of `a` has started.
async fn pair() -> [Cluster; 2] {
    simulate();
    let west = start_with_worker("west", |_| ()).await;
    let east = start_with_worker("east", |config| {
        config.redirection = RedirectionPolicy::Noop
    })
    .await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    west.first_task("a").await;
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert!(
        east.describe("a")
            .await
            .pending_workflow_task
            .unwrap()
            .started_time
            .is_some()
    );
    [west, east]
}

fn query() -> Request<api::QueryWorkflowRequest> {
    let mut request = api::QueryWorkflowRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    request.execution.get_or_insert_default().workflow_id = "a".into();
    request.query.get_or_insert_default().query_type = "state".into();
    within(request, 3_000)
}

#[tokio::test]
async fn a_forwarded_query_is_returned_to_its_sender() {
    let [_west, east] = pair().await;
    let mut request = query();
    request
        .metadata_mut()
        .insert("xdc-redirection-api", "true".parse().unwrap());
    let error = east.workflows().query_workflow(request).await.unwrap_err();
    assert_eq!(error.code(), Code::FailedPrecondition);
    assert!(
        error.message().contains("active in cluster: west"),
        "{error}"
    );
}

#[tokio::test]
async fn no_worker_gets_a_query_before_the_first_workflow_task_has_completed() {
    let [_west, east] = pair().await;
    let mut client = east.workflows();
    let mut worker = east.workflows();
    let (response, task) = tokio::join!(
        client.query_workflow(query()),
        worker.poll_workflow_task_queue(within(poll_request(), 4_000))
    );
    assert!(task.unwrap().into_inner().query.is_none());
    assert_eq!(response.unwrap_err().code(), Code::DeadlineExceeded);
}
