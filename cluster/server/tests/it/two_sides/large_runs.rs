//! A run that arrived in small writes still fits the weakest store when it is written at once.

use proto_messages::temporal::api::{
    command::v1::command::Attributes,
    common::v1::{Payload, Payloads},
    history::v1::history_event,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use schema_store::{Capabilities, memory::MemoryStore};

use super::pair::*;
use crate::cluster::{Cluster, activity, register, start_with_worker_on, stop, until, within};

fn payloads(n: u8) -> Option<Payloads> {
    let payload = Payload {
        data: vec![n; 1 << 20].into(),
        ..Default::default()
    };
    let payloads = vec![payload];
    Some(Payloads { payloads })
}

async fn on_weakest_stores() -> (Cluster, Cluster) {
    let start = |name| start_with_worker_on(name, MemoryStore::with(Capabilities::WEAKEST).store());
    let (west, east) = (start("west").await, start("east").await);
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    east.hears_of(&west).await;
    west.begin(starting("a")).await;
    (west, east)
}

async fn history_length(cluster: &Cluster, run_id: &str) -> i64 {
    let request = api::DescribeWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution: run("a", run_id),
    };
    let mut request = tonic::Request::new(request);
    request
        .metadata_mut()
        .insert("xdc-redirection", "false".parse().unwrap());
    let described = cluster
        .workflows()
        .describe_workflow_execution(request)
        .await;
    let info = described
        .ok()
        .and_then(|d| d.into_inner().workflow_execution_info);
    info.unwrap_or_default().history_length
}

/// Resets the run, moves it to east, and restarts east so that it reads the run from its store.
async fn reset_and_move(west: Cluster, east: Cluster, finish_event_id: i64) -> Cluster {
    let request = api::ResetWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("a", ""),
        workflow_task_finish_event_id: finish_event_id,
        request_id: "reset".into(),
        ..Default::default()
    };
    let reset = west.workflows().reset_workflow_execution(request).await;
    let run_id = reset.unwrap().into_inner().run_id;
    let length = history_length(&west, &run_id).await;
    until("east has the new run", async || {
        history_length(&east, &run_id).await == length
    })
    .await;
    stop([west]).await;
    east.fail_over_to("east").await;
    east.restart(|_| {}).await
}

#[tokio::test]
async fn a_reset_reapplies_more_signals_than_one_row_holds() {
    simulate();
    let (west, east) = on_weakest_stores().await;
    west.work("a", Vec::new()).await;
    for n in 0..9 {
        let request = api::SignalWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: run("a", ""),
            signal_name: "large".into(),
            input: payloads(n),
            ..Default::default()
        };
        let signalled = west.workflows().signal_workflow_execution(request).await;
        signalled.unwrap();
    }
    let east = reset_and_move(west, east, 4).await;

    let mut client = east.workflows().max_decoding_message_size(usize::MAX);
    let mut request = api::GetWorkflowExecutionHistoryRequest {
        namespace: "orders".into(),
        execution: run("a", ""),
        ..Default::default()
    };
    let mut inputs = Vec::new();
    loop {
        let page = client.get_workflow_execution_history(request.clone()).await;
        let page = page.unwrap().into_inner();
        for event in page.history.unwrap().events {
            if let Some(history_event::Attributes::WorkflowExecutionSignaledEventAttributes(a)) =
                event.attributes
            {
                inputs.push(a.input);
            }
        }
        request.next_page_token = page.next_page_token;
        if request.next_page_token.is_empty() {
            break;
        }
    }
    assert!(inputs.into_iter().eq((0..9).map(payloads)));
    stop([east]).await;
}

#[tokio::test]
async fn pending_activities_have_more_input_than_one_commit_holds() {
    simulate();
    const ACTIVITIES: u8 = 16;
    let (west, east) = on_weakest_stores().await;
    let mut client = west.workflows().max_decoding_message_size(usize::MAX);
    let mut started_event_id = 0;
    for n in 0..=ACTIVITIES {
        west.signal("a").await;
        let poll = api::PollWorkflowTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: queue("a"),
            ..Default::default()
        };
        let task = client.poll_workflow_task_queue(within(poll, 30_000)).await;
        let task = task.unwrap().into_inner();
        let mut command = activity(&n.to_string());
        if let Some(Attributes::ScheduleActivityTaskCommandAttributes(a)) = &mut command.attributes
        {
            a.input = payloads(n);
        }
        let commands = Vec::from_iter((n < ACTIVITIES).then_some(command));
        west.answer(api::RespondWorkflowTaskCompletedRequest {
            commands,
            ..completion(&task)
        })
        .await;
        started_event_id = task.started_event_id;
    }
    let east = reset_and_move(west, east, started_event_id + 1).await;

    let mut seen = Vec::new();
    for _ in 0..ACTIVITIES {
        let poll = api::PollActivityTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: queue("orders"),
            ..Default::default()
        };
        let task = east
            .workflows()
            .poll_activity_task_queue(within(poll, 30_000))
            .await;
        let task = task.unwrap().into_inner();
        let n: u8 = task.activity_id.parse().unwrap();
        assert!(task.input == payloads(n), "activity {n} has another input");
        seen.push(n);
    }
    seen.sort_unstable();
    assert_eq!(seen, Vec::from_iter(0..ACTIVITIES));
    stop([east]).await;
}
