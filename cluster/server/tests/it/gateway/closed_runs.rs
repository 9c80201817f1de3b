//! A run takes a write and closes before the write arrives again.

use prost_types::Any;
use proto_messages::{
    meridian::history::v1::GatewayAttempt,
    temporal::api::{
        command::v1::{Command, ProtocolMessageCommandAttributes, command::Attributes},
        enums::v1::{CommandType, WorkflowIdConflictPolicy},
        protocol::v1::{Message, message::SequencingId},
        update::v1 as update,
        workflowservice::v1::{
            execute_multi_operation_request::{Operation, operation},
            execute_multi_operation_response::response::Response,
        },
    },
};
use tonic::metadata::MetadataMap;

use super::*;

#[derive(Clone, Copy)]
enum NextRun {
    Continued,
    /// The run completes, and another client starts the workflow again.
    Started,
}

fn accept_and_complete(request: &Message) -> [Message; 2] {
    let Some(SequencingId::EventId(after)) = request.sequencing_id else {
        panic!("{request:?}");
    };
    let acceptance = update::Acceptance {
        accepted_request_message_id: request.id.clone(),
        accepted_request_sequencing_event_id: after,
        accepted_request: None,
    };
    let mut response = update::Response::default();
    response.meta.get_or_insert_default().update_id = request.protocol_instance_id.clone();
    response.outcome.get_or_insert_default().value =
        Some(update::outcome::Value::Success(Default::default()));
    [Any::from_msg(&acceptance), Any::from_msg(&response)]
        .map(Result::unwrap)
        .map(|body| Message {
            id: format!("{}{}", request.id, body.type_url),
            protocol_instance_id: request.protocol_instance_id.clone(),
            body: Some(body),
            ..Default::default()
        })
}

/// Completes the updates of the current run, which must be `updates` in number, and closes it.
/// Returns its id.
async fn close_run(cluster: &Cluster, updates: usize, next: NextRun) -> String {
    // In simulated time, every call that was sent has arrived by then.
    tokio::time::sleep(Duration::from_millis(200)).await;
    let mut client = cluster.workflows();
    let task = client
        .poll_workflow_task_queue(within(poll_request(), 20_000))
        .await
        .unwrap()
        .into_inner();
    assert_eq!(task.messages.len(), updates);
    let (kind, attributes) = match next {
        NextRun::Continued => (
            CommandType::ContinueAsNewWorkflowExecution,
            Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Default::default()),
        ),
        NextRun::Started => (
            CommandType::CompleteWorkflowExecution,
            Attributes::CompleteWorkflowExecutionCommandAttributes(Default::default()),
        ),
    };
    let messages = Vec::from_iter(task.messages.iter().flat_map(accept_and_complete));
    let references = messages.iter().map(|message| {
        let message_id = message.id.clone();
        (
            CommandType::ProtocolMessage,
            Attributes::ProtocolMessageCommandAttributes(ProtocolMessageCommandAttributes {
                message_id,
            }),
        )
    });
    let commands = references
        .chain([(kind, attributes)])
        .map(|(kind, attributes)| Command {
            command_type: kind.into(),
            attributes: Some(attributes),
            ..Default::default()
        });
    let completion = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: task.task_token,
        commands: commands.collect(),
        messages,
        ..Default::default()
    };
    client
        .respond_workflow_task_completed(completion)
        .await
        .unwrap();
    if let NextRun::Started = next {
        client
            .start_workflow_execution(start_request("a"))
            .await
            .unwrap();
    }
    task.workflow_execution.unwrap().run_id
}

fn run_of(response: api::UpdateWorkflowExecutionResponse) -> String {
    assert_eq!(
        response.stage(),
        UpdateWorkflowExecutionLifecycleStage::Completed
    );
    response
        .update_ref
        .unwrap()
        .workflow_execution
        .unwrap()
        .run_id
}

async fn update_with_start(gateway: &Running) -> api::UpdateWorkflowExecutionResponse {
    let mut start = start_request("a");
    start.request_id = "update-with-start".into();
    start.set_workflow_id_conflict_policy(WorkflowIdConflictPolicy::UseExisting);
    let operations = [
        operation::Operation::StartWorkflow(start),
        operation::Operation::UpdateWorkflow(update_request("with start")),
    ];
    let request = api::ExecuteMultiOperationRequest {
        namespace: "orders".into(),
        operations: operations
            .map(|one| Operation {
                operation: Some(one),
            })
            .into(),
        ..Default::default()
    };
    let mut response = gateway
        .client()
        .execute_multi_operation(request)
        .await
        .unwrap()
        .into_inner();
    match response.responses.remove(1).response {
        Some(Response::UpdateWorkflow(response)) => response,
        other => panic!("{other:?}"),
    }
}

async fn signal_with_start(gateway: &Running) -> String {
    let start = start_request("a");
    let request = api::SignalWithStartWorkflowExecutionRequest {
        namespace: start.namespace,
        workflow_id: start.workflow_id,
        workflow_type: start.workflow_type,
        task_queue: start.task_queue,
        signal_name: "pay".into(),
        request_id: "signal-with-start".into(),
        ..Default::default()
    };
    gateway
        .client()
        .signal_with_start_workflow_execution(request)
        .await
        .unwrap()
        .into_inner()
        .run_id
}

async fn cancel(gateway: &Running) {
    let request = api::RequestCancelWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: workflow(),
        request_id: "cancel".into(),
        ..Default::default()
    };
    gateway
        .client()
        .request_cancel_workflow_execution(request)
        .await
        .unwrap();
}

async fn with_lost_responses() -> Sites {
    let sites = Sites::start(|_| ()).await;
    sites
        .gateway
        .signal("opens the connection")
        .await
        .unwrap()
        .unwrap();
    sites.to_west.set(
        Way::default(),
        Way {
            is_cut: true,
            ..Way::default()
        },
    );
    sites
}

async fn fail_over_with_runs(sites: &Sites, runs: usize) {
    until("east has the runs", async || {
        sites.east.runs().await.len() == runs
    })
    .await;
    sites.east.fail_over_to("east").await;
}

#[tokio::test]
async fn later_runs_do_not_take_repeated_writes() {
    let sites = with_lost_responses().await;
    let gateway = &sites.gateway;
    let failure = async {
        let first = close_run(&sites.west, 2, NextRun::Continued).await;
        close_run(&sites.west, 0, NextRun::Started).await;
        fail_over_with_runs(&sites, 3).await;
        first
    };
    let (first, signalled, updated, signal_run, with_start, ()) = tokio::join!(
        failure,
        gateway.signal("signal"),
        gateway.update("update"),
        signal_with_start(gateway),
        update_with_start(gateway),
        cancel(gateway),
    );
    signalled.unwrap().unwrap();
    assert_eq!(signal_run, first);
    assert_eq!(run_of(updated.unwrap().unwrap()), first);
    assert_eq!(run_of(with_start), first);
    let current = sites
        .east
        .workflows()
        .get_workflow_execution_history(history_request())
        .await;
    let events = current.unwrap().into_inner().history.unwrap().events;
    assert_eq!(
        Vec::from_iter(events.iter().map(|event| event.event_type())),
        [
            EventType::WorkflowExecutionStarted,
            EventType::WorkflowTaskScheduled
        ]
    );
}

#[tokio::test]
async fn a_repeated_start_returns_its_own_run() {
    let sites = with_lost_responses().await;
    let mut request = start_request("a");
    request.request_id = "start".into();
    request.set_workflow_id_conflict_policy(WorkflowIdConflictPolicy::TerminateExisting);
    let mut client = sites.gateway.client();
    let failure = async {
        let run = close_run(&sites.west, 0, NextRun::Continued).await;
        fail_over_with_runs(&sites, 3).await;
        run
    };
    let (run, response) = tokio::join!(failure, client.start_workflow_execution(request));
    let response = response.unwrap().into_inner();
    assert_eq!((response.run_id, response.started), (run, true));
}

/// Deletes the current run of `a` in west, and waits until east has only `runs` left.
async fn delete_current(sites: &Sites, runs: usize) {
    let request = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: workflow(),
    };
    let mut west = sites.west.workflows();
    west.delete_workflow_execution(request).await.unwrap();
    for cluster in [&sites.west, &sites.east] {
        until("it is deleted", async || cluster.runs().await.len() == runs).await;
    }
}

async fn start_in_west(sites: &Sites, request_id: &str) {
    let mut request = start_request("a");
    request.request_id = request_id.into();
    let mut west = sites.west.workflows();
    west.start_workflow_execution(request).await.unwrap();
}

async fn is_running_in_east(sites: &Sites) -> bool {
    let request = api::DescribeWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution: workflow(),
    };
    let described = sites
        .east
        .workflows()
        .describe_workflow_execution(request)
        .await;
    let info = described.unwrap().into_inner().workflow_execution_info;
    info.unwrap().close_time.is_none()
}

#[tokio::test]
async fn a_deleted_run_keeps_the_requests_that_it_has_taken() {
    let sites = with_lost_responses().await;
    let mut request = start_request("a");
    request.request_id = "start".into();
    request.set_workflow_id_conflict_policy(WorkflowIdConflictPolicy::TerminateExisting);
    let mut client = sites.gateway.client();
    let signal = async {
        tokio::time::sleep(Duration::from_millis(100)).await;
        sites.gateway.signal("signal").await
    };
    let failure = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        delete_current(&sites, 1).await;
        fail_over_with_runs(&sites, 1).await;
    };
    let (started, signalled, ()) =
        tokio::join!(client.start_workflow_execution(request), signal, failure);
    assert!(started.unwrap().get_ref().started);
    signalled.unwrap().unwrap();
    assert_eq!(sites.east.runs().await.len(), 1);
}

#[tokio::test]
async fn a_repeat_finds_its_run_behind_a_deleted_one() {
    let sites = with_lost_responses().await;
    let request = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: workflow(),
        ..Default::default()
    };
    let mut client = sites.gateway.client();
    let failure = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        start_in_west(&sites, "second").await;
        delete_current(&sites, 1).await;
        start_in_west(&sites, "third").await;
        fail_over_with_runs(&sites, 2).await;
    };
    let (terminated, ()) = tokio::join!(client.terminate_workflow_execution(request), failure);
    terminated.unwrap();
    assert!(is_running_in_east(&sites).await);
}

#[tokio::test]
async fn a_repeated_reset_leaves_the_runs_after_its_own() {
    let sites = with_lost_responses().await;
    let base = close_run(&sites.west, 0, NextRun::Continued).await;
    let request = api::ResetWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: workflow().map(|a| WorkflowExecution { run_id: base, ..a }),
        workflow_task_finish_event_id: 5,
        ..Default::default()
    };
    let mut client = sites.gateway.client();
    let failure = async {
        let reset = close_run(&sites.west, 0, NextRun::Continued).await;
        fail_over_with_runs(&sites, 4).await;
        reset
    };
    let (response, reset) = tokio::join!(client.reset_workflow_execution(request), failure);
    assert_eq!(response.unwrap().into_inner().run_id, reset);
    assert_eq!(sites.east.runs().await.len(), 4);
}

#[tokio::test]
async fn an_update_that_a_drain_has_returned_runs_once() {
    let sites = Sites::start(|_| ()).await;
    let drain = async {
        sites.gateway.until_metric("open_calls 2").await;
        assert!(sites.gateway.tasks.shutdown(Duration::from_secs(3)).await);
    };
    let (plain, with_start, ()) = tokio::join!(
        sites.gateway.update("id"),
        update_with_start(&sites.gateway),
        drain
    );
    for response in [plain.unwrap().unwrap(), with_start] {
        assert_eq!(
            response.stage(),
            UpdateWorkflowExecutionLifecycleStage::Admitted
        );
    }
    let first = close_run(&sites.west, 2, NextRun::Continued).await;

    let other = Running::start(&[&sites.west.address], |_| ()).await;
    assert_eq!(run_of(other.update("id").await.unwrap().unwrap()), first);
    assert_eq!(run_of(update_with_start(&other).await), first);

    // The client has its result, so this is a new update with the same id.
    let again = other.update("id");
    let second = close_run(&sites.west, 1, NextRun::Continued).await;
    assert_eq!(run_of(again.await.unwrap().unwrap()), second);
}

#[tokio::test]
async fn a_forwarded_attempt_is_checked_against_the_runs_since_its_call() {
    let sites = Sites::with_policy(RedirectionPolicy::AllApisForwarding, |_| ()).await;
    let send = async |received_time, is_repeat| {
        let mut headers = MetadataMap::new().into_headers();
        let attempt = GatewayAttempt {
            received_time,
            is_repeat,
            ..GatewayAttempt::default()
        };
        cluster_rpc::gateway::mark_attempt(attempt, &mut headers);
        let mut request = tonic::Request::new(update_request("id"));
        *request.metadata_mut() = MetadataMap::from_headers(headers);
        run_of(
            sites
                .east
                .workflows()
                .update_workflow_execution(request)
                .await
                .unwrap()
                .into_inner(),
        )
    };
    let received = env().clock.now_nanos();
    let (_, first) = tokio::join!(
        send(received, true),
        close_run(&sites.west, 1, NextRun::Started)
    );
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(
        send(received, false).await,
        first,
        "the delayed first attempt"
    );

    let (taker, second) = tokio::join!(
        send(env().clock.now_nanos(), true),
        close_run(&sites.west, 1, NextRun::Continued)
    );
    assert_eq!(taker, second, "the repeat of a later call");

    // This gateway's clock is ahead, so the run seems to close before the call began.
    let ahead = env().clock.now_nanos() + 3_000_000_000;
    tokio::time::sleep(Duration::from_millis(10)).await;
    let (taker, third) = tokio::join!(
        send(ahead, true),
        close_run(&sites.west, 1, NextRun::Continued)
    );
    assert_eq!(
        taker, third,
        "a call just after a run with the same update id"
    );
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert_eq!(send(ahead, true).await, third, "its next attempt");
}
