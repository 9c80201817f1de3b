//! Behaviour behind Temporal's settings, with the setting either way.

use cluster_runtime::settings::Value;
use proto_messages::temporal::api::{
    command::v1::command::Attributes,
    common::v1::{Payload, Payloads, payload::ExternalPayloadDetails},
    enums::v1::{EventType, WorkflowIdConflictPolicy},
    workflowservice::v1 as api,
};
use tonic::Code;

use crate::{children::start_child, resets::reset_workflow, world::*};

#[tokio::test]
async fn an_id_is_not_taken_again_at_once_where_that_is_on() {
    for (is_on, interval, expected) in [
        (true, "1h", Err(Code::ResourceExhausted)),
        (true, "0s", Ok(true)),
        (false, "1h", Ok(true)),
    ] {
        let world = World::with(vec![
            (
                "history.enableWorkflowIdReuseStartTimeValidation",
                Value::Bool(is_on),
            ),
            ("history.workflowIdReuseMinimalInterval", interval.into()),
        ])
        .await;
        world.start("closed").await;
        let task = world.poll().await;
        world.complete(&task, complete_workflow("")).await.unwrap();
        world.start("open").await;
        for id in ["closed", "open"] {
            // A repetition starts nothing.
            world.start(id).await;
            let again = api::StartWorkflowExecutionRequest {
                request_id: "again".into(),
                workflow_id_conflict_policy: WorkflowIdConflictPolicy::TerminateExisting.into(),
                ..start_request(id)
            };
            let answer = world.start_with(again).await;
            let answer = answer.map(|a| a.started).map_err(|e| e.code());
            assert_eq!(answer, expected, "{id} {is_on} {interval}");
        }
    }
}

#[tokio::test]
async fn links_to_signals_lead_to_their_events_where_that_is_on() {
    let told = async |world: &World, request_id: &str| {
        let extended = world.describe("w").await.unwrap().workflow_extended_info;
        let info = extended.unwrap().request_id_infos.remove(request_id)?;
        assert_eq!(info.event_type(), EventType::WorkflowExecutionSignaled);
        Some((info.event_id, info.buffered))
    };
    let world = World::with(vec![(
        "history.enableCHASMSignalBacklinks",
        Value::Bool(true),
    )])
    .await;
    world.start("w").await;
    world.signal_as("w", "s", "early").await.unwrap();
    let task = world.poll().await;
    world.signal_as("w", "s", "late").await.unwrap();
    assert_eq!(told(&world, "early").await, Some((3, false)));
    assert_eq!(told(&world, "late").await, Some((0, true)));

    world.complete(&task, vec![start_child("c")]).await.unwrap();
    assert_eq!(told(&world, "late").await, Some((7, false)));

    // One is kept, the other one delivered again.
    reset_workflow(&world, "w", 5, "r").await.unwrap();
    assert_eq!(told(&world, "early").await, Some((3, false)));
    assert_eq!(told(&world, "late").await, Some((6, false)));

    let by_default = world.reopen().await;
    assert_eq!(told(&by_default, "early").await, None);
}

fn kept_elsewhere(size_bytes: i64) -> Option<Payloads> {
    let payload = Payload {
        external_payloads: vec![ExternalPayloadDetails { size_bytes }],
        ..Default::default()
    };
    Some(Payloads {
        payloads: vec![payload],
    })
}

#[tokio::test]
async fn external_payloads_of_the_events_that_a_run_has_are_told_unless_that_is_off() {
    for is_on in [true, false] {
        let world = World::with(vec![(
            "history.externalPayloadsEnabled",
            Value::Bool(is_on),
        )])
        .await;
        let told = async || {
            let info = world.describe("w").await.unwrap().workflow_execution_info;
            let info = info.unwrap();
            (
                info.external_payload_count,
                info.external_payload_size_bytes,
            )
        };
        let request = api::StartWorkflowExecutionRequest {
            input: kept_elsewhere(100),
            ..start_request("w")
        };
        world.start_with(request).await.unwrap();
        let mut commands = complete_workflow("");
        if let Some(Attributes::CompleteWorkflowExecutionCommandAttributes(a)) =
            &mut commands[0].attributes
        {
            a.result = kept_elsewhere(20);
        }
        world.complete(&world.poll().await, commands).await.unwrap();
        assert_eq!(told().await, if is_on { (2, 120) } else { (0, 0) });
        let sum = if is_on { "= 120" } else { "IS NULL" };
        let query = format!("CloseTime IS NOT NULL AND TemporalExternalPayloadSizeBytes {sum}");
        world.are_listed(&query, 1).await;

        reset_workflow(&world, "w", 4, "r").await.unwrap();
        assert_eq!(told().await, if is_on { (1, 100) } else { (0, 0) });
    }
}

#[tokio::test]
async fn pages_of_a_completion_are_refused_or_go_with_their_process() {
    let on = || {
        vec![(
            "history.enableWorkflowTaskCompletionPagination",
            Value::Bool(true),
        )]
    };
    let send = async |world: &World, task: &api::PollWorkflowTaskQueueResponse, page_number| {
        let commands = match page_number {
            0 => vec![start_child("c")],
            _ => complete_workflow(""),
        };
        let page = api::RespondWorkflowTaskCompletedRequest {
            namespace: "test".into(),
            page_number,
            intermediate_page: page_number == 0,
            ..completion(task, commands)
        };
        let answer = world.complete_with(page).await;
        answer.map_or_else(|status| status.code(), |_| Code::Ok)
    };
    let world = World::new().await;
    world.start("w").await;
    let task = world.poll().await;
    assert_eq!(send(&world, &task, 0).await, Code::FailedPrecondition);

    let world = world.reopen_with(on()).await;
    assert_eq!(send(&world, &task, 0).await, Code::Ok);
    let world = world.reopen_with(on()).await;
    assert_eq!(send(&world, &task, 1).await, Code::Aborted);
    for page in [0, 1] {
        assert_eq!(send(&world, &task, page).await, Code::Ok);
    }
    assert_eq!(
        kinds(&world.events("w", "").await)[3..],
        [
            EventType::WorkflowTaskCompleted,
            EventType::StartChildWorkflowExecutionInitiated,
            EventType::WorkflowExecutionCompleted
        ]
    );
}
