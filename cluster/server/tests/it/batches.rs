//! Batch jobs as clients see them.

use std::time::Duration;

use proto_messages::temporal::api::{
    batch::v1::{BatchOperationSignal, BatchOperationTermination, BatchOperationUnpauseActivities},
    common::v1::{Execution, WorkflowExecution},
    enums::v1::{
        BatchOperationState as State, BatchOperationType as Type, ExecutionType,
        WorkflowExecutionStatus as Status,
    },
    workflowservice::v1::{self as api, start_batch_operation_request::Operation},
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use crate::cluster::{Cluster, register, start, start_request, stop, until};

fn terminate(job_id: &str, query: &str) -> api::StartBatchOperationRequest {
    api::StartBatchOperationRequest {
        namespace: "orders".into(),
        job_id: job_id.into(),
        visibility_query: query.into(),
        reason: "enough".into(),
        operation: Some(Operation::TerminationOperation(BatchOperationTermination {
            identity: "ann".into(),
            ..Default::default()
        })),
        ..Default::default()
    }
}

async fn described(west: &Cluster, job_id: &str) -> api::DescribeBatchOperationResponse {
    let request = api::DescribeBatchOperationRequest {
        namespace: "orders".into(),
        job_id: job_id.into(),
    };
    let described = west.workflows().describe_batch_operation(request).await;
    described.unwrap().into_inner()
}

/// The jobs, as soon as lists have all of them with this state.
async fn listed(west: &Cluster, count: usize, state: State) -> Vec<(String, Type)> {
    let request = api::ListBatchOperationsRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let mut client = west.workflows();
    let found = async {
        loop {
            let listed = client.list_batch_operations(request.clone());
            let jobs = listed.await.unwrap().into_inner().operation_info;
            if jobs.len() == count && jobs.iter().all(|job| job.state() == state) {
                let named = |job: &proto_messages::temporal::api::batch::v1::BatchOperationInfo| {
                    (job.job_id.clone(), job.operation_type())
                };
                return jobs.iter().map(named).collect();
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let found = tokio::time::timeout(Duration::from_secs(20), found).await;
    found.expect("jobs are listed")
}

#[tokio::test]
async fn a_job_acts_on_what_a_query_finds_and_is_described_and_listed() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &["west"]).await;
    let mut client = west.workflows();
    for id in ["a", "b"] {
        let started = client.start_workflow_execution(start_request(id)).await;
        started.unwrap();
    }
    let started = client.start_batch_operation(terminate("job", "WorkflowId = 'a'"));
    started.await.unwrap();
    let jobs = listed(&west, 1, State::Completed).await;
    assert_eq!(jobs, [("job".to_owned(), Type::TerminateWorkflow)]);
    let told = described(&west, "job").await;
    assert_eq!(told.operation_type(), Type::TerminateWorkflow);
    assert_eq!(
        (told.state(), told.job_id.as_str()),
        (State::Completed, "job")
    );
    assert_eq!(
        (told.identity.as_str(), told.reason.as_str()),
        ("ann", "enough")
    );
    assert_eq!(told.query, "WorkflowId = 'a'");
    let counts = (told.total_operation_count, told.complete_operation_count);
    assert_eq!(counts, (1, 1));
    for (id, status) in [("a", Status::Terminated), ("b", Status::Running)] {
        let describe = api::DescribeWorkflowExecutionRequest {
            namespace: "orders".into(),
            execution: Some(WorkflowExecution {
                workflow_id: id.into(),
                ..Default::default()
            }),
        };
        let found = client.describe_workflow_execution(describe).await.unwrap();
        let info = found.into_inner().workflow_execution_info.unwrap();
        assert_eq!(info.status(), status, "{id}");
    }
    // Its id is used up.
    let again = client.start_batch_operation(terminate("job", "WorkflowId = 'b'"));
    assert_eq!(again.await.unwrap_err().code(), Code::AlreadyExists);
    // What is deleted may be open or closed.
    let target = |id: &str| Execution {
        r#type: ExecutionType::Workflow.into(),
        business_id: id.into(),
        ..Default::default()
    };
    let delete = api::StartBatchOperationRequest {
        target_executions: vec![target("a"), target("b")],
        operation: Some(Operation::DeletionOperation(Default::default())),
        ..terminate("delete", "")
    };
    client.start_batch_operation(delete).await.unwrap();
    listed(&west, 2, State::Completed).await;
    until("the jobs alone are left", async || {
        west.runs().await.len() == 2
    })
    .await;
    stop([west]).await;
}

#[tokio::test]
async fn one_job_runs_at_a_time_until_it_is_stopped() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &["west"]).await;
    let mut client = west.workflows();
    let target = |n| Execution {
        r#type: ExecutionType::Workflow.into(),
        business_id: format!("w{n}"),
        ..Default::default()
    };
    let slow = api::StartBatchOperationRequest {
        visibility_query: String::new(),
        target_executions: (0..100).map(target).collect(),
        max_operations_per_second: 1.0,
        ..terminate("slow", "")
    };
    client.start_batch_operation(slow).await.unwrap();
    let second = client.start_batch_operation(terminate("second", "WorkflowId = 'a'"));
    let refused = second.await.unwrap_err();
    assert_eq!(
        (refused.code(), refused.message()),
        (
            Code::ResourceExhausted,
            "Max concurrent batch operations is reached"
        )
    );
    let mut stop_it = api::StopBatchOperationRequest {
        namespace: "orders".into(),
        job_id: "slow".into(),
        ..Default::default()
    };
    let refused = client
        .stop_batch_operation(stop_it.clone())
        .await
        .unwrap_err();
    assert_eq!(refused.message(), "Reason is not set on request.");
    stop_it.reason = "too slow".into();
    client.stop_batch_operation(stop_it.clone()).await.unwrap();
    let told = described(&west, "slow").await;
    assert_eq!(told.state(), State::Failed);
    assert_eq!(told.total_operation_count, 100);
    // A workflow is not stopped as a job.
    let started = client.start_workflow_execution(start_request("mine")).await;
    started.unwrap();
    stop_it.job_id = "mine".into();
    let refused = client.stop_batch_operation(stop_it).await.unwrap_err();
    assert_eq!(refused.code(), Code::NotFound);
    stop([west]).await;
}

#[tokio::test]
async fn what_no_workflow_could_take_is_refused_at_once() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &["west"]).await;
    let with = |operation| api::StartBatchOperationRequest {
        operation: Some(operation),
        ..terminate("job", "WorkflowId = 'a'")
    };
    let activity = Execution {
        r#type: ExecutionType::Activity.into(),
        business_id: "a".into(),
        ..Default::default()
    };
    let cases = [
        (
            terminate("job", ""),
            "must provide required parameters: BatchType,Reason,Namespace, AND one of (Query OR Executions OR TargetExecutions)",
        ),
        (
            terminate("", "WorkflowId = 'a'"),
            "JobId is not set on request.",
        ),
        (
            terminate("job", "()"),
            "invalid visibility query: malformed SQL query: syntax error at position 2 near ')'",
        ),
        (
            api::StartBatchOperationRequest {
                target_executions: vec![activity.clone()],
                ..terminate("job", "WorkflowId = 'a'")
            },
            "visibility query, executions, and target executions are mutually exclusive",
        ),
        (
            api::StartBatchOperationRequest {
                target_executions: vec![activity],
                ..terminate("job", "")
            },
            "target_executions[0] has type Activity, but operation *workflowservice.StartBatchOperationRequest_TerminationOperation requires Workflow",
        ),
        (
            with(Operation::SignalOperation(BatchOperationSignal::default())),
            "must provide signal name",
        ),
        (
            with(Operation::UnpauseActivitiesOperation(
                BatchOperationUnpauseActivities::default(),
            )),
            "activity filter must be set",
        ),
        (
            with(Operation::CancelActivitiesOperation(Default::default())),
            "The operation type *workflowservice.StartBatchOperationRequest_CancelActivitiesOperation is not supported for this namespace",
        ),
    ];
    for (request, text) in cases {
        let refused = west.workflows().start_batch_operation(request).await;
        let refused = refused.unwrap_err();
        assert_eq!(
            (refused.code(), refused.message()),
            (Code::InvalidArgument, text)
        );
    }
    stop([west]).await;
}
