//! Updates: from the caller through a workflow task to the worker's answer, and back.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_shard::{ShardError, Txn};
use prost::{Message as _, Name};
use proto_ids::RunKey;
use proto_messages::{
    meridian::history::v1 as history,
    temporal::api::{
        command::v1::{ContinueAsNewWorkflowExecutionCommandAttributes, command::Attributes},
        enums::v1::{CommandType, EventType as E, UpdateWorkflowExecutionLifecycleStage as Stage},
        failure::v1::Failure,
        history::v1::history_event::Attributes as A,
        protocol::v1::{Message, message::SequencingId},
        update::v1 as update,
        workflowservice::v1 as api,
    },
};
use tokio::task::JoinHandle;
use tonic::{Code, Status};

use crate::world::*;

impl World {
    async fn updates_in_flight(&self, id: &str) -> usize {
        let shard = self
            .shards
            .for_workflow(&NS.into(), &id.into())
            .await
            .unwrap();
        let key = RunKey::new(NS, id, "");
        shard
            .read(&key, |ms| ms.updates_in_flight.len())
            .await
            .unwrap()
    }
}

type Updated = Result<api::UpdateWorkflowExecutionResponse, Status>;

/// An update of a workflow's current run.
pub fn update_request(
    id: &str,
    update_id: &str,
    stage: Stage,
) -> api::UpdateWorkflowExecutionRequest {
    api::UpdateWorkflowExecutionRequest {
        namespace: "test".into(),
        workflow_execution: Some(execution(id, "")),
        wait_policy: Some(update::WaitPolicy {
            lifecycle_stage: stage.into(),
        }),
        request: Some(update::Request {
            meta: Some(update::Meta {
                update_id: update_id.into(),
                identity: "client".into(),
            }),
            input: Some(update::Input {
                name: "set".into(),
                args: payloads(update_id),
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Sends an update and waits for the stage in the background.
fn send(world: &Arc<World>, id: &str, update_id: &str, stage: Stage) -> JoinHandle<Updated> {
    let call = history::UpdateWorkflowExecutionRequest {
        namespace_id: NS.into(),
        request: Some(update_request(id, update_id, stage)),
        gateway_attempt: None,
    };
    let world = world.clone();
    tokio::spawn(async move { world.history.update_workflow_execution(call).await })
}

async fn ended(sent: JoinHandle<Updated>) -> Updated {
    let sent = tokio::time::timeout(Duration::from_secs(15), sent).await;
    sent.expect("an answer within 15 s").expect("no panic")
}

fn message<M: prost::Message + Name>(asked: &Message, what: &str, body: &M) -> Message {
    Message {
        id: format!("{}/{what}", asked.protocol_instance_id),
        protocol_instance_id: asked.protocol_instance_id.clone(),
        body: Some(prost_types::Any {
            type_url: format!("type.googleapis.com/{}", M::full_name()),
            value: body.encode_to_vec(),
        }),
        ..Default::default()
    }
}

pub fn accept(asked: &Message) -> Message {
    let Some(SequencingId::EventId(after)) = asked.sequencing_id else {
        panic!("{asked:?}");
    };
    let body = update::Acceptance {
        accepted_request_message_id: asked.id.clone(),
        accepted_request_sequencing_event_id: after,
        accepted_request: None,
    };
    message(asked, "accept", &body)
}

pub fn complete(asked: &Message) -> Message {
    let body = update::Response {
        meta: Some(update::Meta {
            update_id: asked.protocol_instance_id.clone(),
            identity: "worker".into(),
        }),
        outcome: Some(update::Outcome {
            value: Some(update::outcome::Value::Success(payloads("done").unwrap())),
        }),
    };
    message(asked, "complete", &body)
}

pub fn reject(asked: &Message) -> Message {
    let body = update::Rejection {
        rejected_request_message_id: asked.id.clone(),
        failure: Some(Failure {
            message: "no".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    message(asked, "reject", &body)
}

pub fn answering(
    task: &api::PollWorkflowTaskQueueResponse,
    messages: Vec<Message>,
) -> api::RespondWorkflowTaskCompletedRequest {
    api::RespondWorkflowTaskCompletedRequest {
        messages,
        ..completion(task, vec![])
    }
}

pub fn failure(answer: &api::UpdateWorkflowExecutionResponse) -> &str {
    match answer.outcome.as_ref().and_then(|o| o.value.as_ref()) {
        Some(update::outcome::Value::Failure(failure)) => &failure.message,
        other => panic!("{other:?}"),
    }
}

/// A run that waits after its first workflow task.
async fn idle(id: &str) -> Arc<World> {
    let world = Arc::new(World::new().await);
    world.start(id).await;
    let task = world.poll().await;
    world.complete(&task, vec![]).await.unwrap();
    world
}

#[tokio::test]
async fn an_idle_run_is_asked_by_a_speculative_task_that_becomes_history_with_the_answer() {
    let world = idle("u").await;
    let sent = send(&world, "u", "one", Stage::Completed);
    let task = world.poll().await;
    assert_eq!((task.started_event_id, task.attempt), (6, 1));
    assert_eq!(
        in_task(&task)[4..],
        [E::WorkflowTaskScheduled, E::WorkflowTaskStarted]
    );
    assert_eq!(
        world.events("u", "").await.len(),
        4,
        "nothing is stored yet"
    );
    let [asked] = &task.messages[..] else {
        panic!("{:?}", task.messages);
    };
    assert_eq!(
        (asked.id.as_str(), &asked.sequencing_id),
        ("one/request", &Some(SequencingId::EventId(5)))
    );

    world
        .complete_with(answering(&task, vec![accept(asked), complete(asked)]))
        .await
        .unwrap();
    let answer = ended(sent).await.unwrap();
    assert_eq!(answer.stage(), Stage::Completed);
    let outcome = answer.outcome.clone();
    let events = world.events("u", "").await;
    assert_eq!(
        kinds(&events)[4..],
        [
            E::WorkflowTaskScheduled,
            E::WorkflowTaskStarted,
            E::WorkflowTaskCompleted,
            E::WorkflowExecutionUpdateAccepted,
            E::WorkflowExecutionUpdateCompleted,
        ]
    );
    let Some(A::WorkflowExecutionUpdateAcceptedEventAttributes(accepted)) = &events[7].attributes
    else {
        panic!("{:?}", events[7]);
    };
    assert_eq!(accepted.accepted_request_sequencing_event_id, 5);
    assert!(accepted.accepted_request.is_some());

    // The same id again is the same update, whoever owns the run by then.
    let again = ended(send(&world, "u", "one", Stage::Completed))
        .await
        .unwrap();
    assert_eq!(again.outcome, outcome);
    let world = Arc::new(Arc::into_inner(world).unwrap().reopen().await);
    let again = ended(send(&world, "u", "one", Stage::Accepted))
        .await
        .unwrap();
    assert_eq!(
        (again.outcome, again.stage),
        (outcome, Stage::Completed.into())
    );
    assert_eq!(world.events("u", "").await.len(), 9);
}

#[tokio::test]
async fn a_refused_update_leaves_no_trace() {
    let world = idle("u").await;
    let shard = world
        .shards
        .for_workflow(&NS.into(), &"u".into())
        .await
        .unwrap();
    let key = RunKey::new(NS, "u", "");
    let before = shard
        .read(&key, |ms| (ms.key.clone(), ms.digest()))
        .await
        .unwrap();
    let mut commits = shard.watch_run(&before.0);
    commits.mark_unchanged();

    let sent = send(&world, "u", "one", Stage::Accepted);
    let task = world.poll().await;
    let refusal = answering(&task, vec![reject(&task.messages[0])]);
    let answered = world.complete_with(refusal).await.unwrap();
    assert_eq!(answered.reset_history_event_id, 3);
    let answer = ended(sent).await.unwrap();
    assert_eq!((answer.stage(), failure(&answer)), (Stage::Completed, "no"));
    let after = shard
        .read(&key, |ms| (ms.key.clone(), ms.digest()))
        .await
        .unwrap();
    assert_eq!(before, after);
    assert!(!commits.has_changed().unwrap(), "nothing was committed");

    // Its ids are used by what follows.
    world.signal("u", "s").await.unwrap();
    let task = world.poll().await;
    assert_eq!((task.started_event_id, task.messages.len()), (7, 0));
}

#[tokio::test]
async fn a_signal_makes_a_scheduled_speculative_task_a_normal_one() {
    let world = idle("u").await;
    let sent = send(&world, "u", "one", Stage::Accepted);
    let waits = || async {
        world
            .describe("u")
            .await
            .unwrap()
            .pending_workflow_task
            .is_some()
    };
    while !waits().await {
        tokio::task::yield_now().await;
    }
    world.signal("u", "s").await.unwrap();
    let task = world.poll().await;
    world
        .complete_with(answering(&task, vec![reject(&task.messages[0])]))
        .await
        .unwrap();
    assert_eq!(failure(&ended(sent).await.unwrap()), "no");
    assert_eq!(
        kinds(&world.events("u", "").await)[4..],
        [
            E::WorkflowTaskScheduled,
            E::WorkflowExecutionSignaled,
            E::WorkflowTaskStarted,
            E::WorkflowTaskCompleted,
        ]
    );
}

#[tokio::test]
async fn a_run_that_closes_ends_its_updates() {
    let world = idle("u").await;
    let accepted = send(&world, "u", "accepted", Stage::Completed);
    let task = world.poll().await;
    world
        .complete_with(answering(&task, vec![accept(&task.messages[0])]))
        .await
        .unwrap();
    let admitted = send(&world, "u", "admitted", Stage::Completed);
    let task = world.poll().await;
    let mut closing = completion(&task, complete_workflow(""));
    closing.messages.clear();
    world.complete_with(closing).await.unwrap();
    let answer = ended(accepted).await.unwrap();
    let text = "Workflow Update failed because the Workflow completed before the Update completed.";
    assert_eq!((answer.stage(), failure(&answer)), (Stage::Completed, text));
    let refused = ended(admitted).await.unwrap_err();
    assert_eq!(refused.code(), Code::NotFound);
    assert_eq!(
        refused.message(),
        "workflow update was aborted by closing workflow"
    );
    let late = ended(send(&world, "u", "late", Stage::Completed))
        .await
        .unwrap_err();
    assert_eq!(late.message(), "workflow execution already completed");
}

#[tokio::test]
async fn pages_that_a_worker_reads_end_with_its_task_whatever_became_of_it() {
    let world = idle("u").await;
    world.signal("u", "s").await.unwrap();
    let task = world.poll().await;
    world.complete(&task, vec![]).await.unwrap();
    let sent = send(&world, "u", "one", Stage::Accepted);
    let task = world.poll().await;
    assert_eq!(task.started_event_id, 10);
    let page = world
        .history_page("u", "", Bytes::new(), false)
        .await
        .unwrap();
    // As a worker has it whose task did not fit into one answer.
    let mut token = history::HistoryToken::decode(page.next_page_token).unwrap();
    token.persisted_only = false;
    let token = Bytes::from(token.encode_to_vec());
    let last = |page: api::GetWorkflowExecutionHistoryResponse| {
        let events = page.history.unwrap().events;
        events.last().unwrap().event_id
    };
    let rest = world
        .history_page("u", "", token.clone(), false)
        .await
        .unwrap();
    assert_eq!(last(rest), 10);
    // The signal gives the task its place in history, and waits behind it.
    world.signal("u", "s").await.unwrap();
    let rest = world.history_page("u", "", token, false).await.unwrap();
    assert_eq!(last(rest), 10);
    world
        .complete_with(answering(&task, vec![accept(&task.messages[0])]))
        .await
        .unwrap();
    assert_eq!(ended(sent).await.unwrap().stage(), Stage::Accepted);
}

#[tokio::test]
async fn an_update_that_memory_lost_is_asked_for_again() {
    let world = idle("u").await;
    let sent = send(&world, "u", "one", Stage::Completed);
    let task = world.poll().await;
    // What a failed commit, an eviction or another owner does to the run's memory.
    let (ns, id) = (NS.into(), "u".into());
    let shard = world.shards.for_workflow(&ns, &id).await.unwrap();
    let dropped = shard.transact(&ns, &id, async |txn: &mut Txn| {
        txn.invalidate();
        Ok::<_, ShardError>(())
    });
    assert!(dropped.await.is_err());
    let late = answering(&task, vec![accept(&task.messages[0])]);
    let refused = world.complete_with(late.clone()).await.unwrap_err();
    assert_eq!(refused.code(), Code::NotFound);
    let task = world.poll().await;
    let [asked] = &task.messages[..] else {
        panic!("{:?}", task.messages);
    };
    // The task that follows has the same ids, and is still another worker's.
    let refused = world.complete_with(late).await.unwrap_err();
    assert_eq!(refused.message(), "Workflow task not found.");
    world
        .complete_with(answering(&task, vec![accept(asked), complete(asked)]))
        .await
        .unwrap();
    assert_eq!(ended(sent).await.unwrap().stage(), Stage::Completed);
}

#[tokio::test]
async fn an_update_goes_on_to_the_run_that_continues_its_own() {
    let world = Arc::new(World::new().await);
    world.start("u").await;
    let task = world.poll().await;
    let sent = send(&world, "u", "one", Stage::Completed);
    while world.updates_in_flight("u").await == 0 {
        tokio::task::yield_now().await;
    }
    let attributes = ContinueAsNewWorkflowExecutionCommandAttributes::default();
    let command = command(
        CommandType::ContinueAsNewWorkflowExecution,
        Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(attributes),
    );
    world.complete(&task, vec![command]).await.unwrap();
    let mut task = world.poll().await;
    if task.messages.is_empty() {
        // The new run's first task was taken before the update got there.
        world.complete(&task, vec![]).await.unwrap();
        task = world.poll().await;
    }
    let asked = &task.messages[0];
    world
        .complete_with(answering(&task, vec![accept(asked), complete(asked)]))
        .await
        .unwrap();
    let answer = ended(sent).await.unwrap();
    let run = answer
        .update_ref
        .unwrap()
        .workflow_execution
        .unwrap()
        .run_id;
    assert_eq!(run, task.workflow_execution.unwrap().run_id);
}
