//! Updates that are accepted on one side and completed on the other, or on both.

use prost::Name;
use proto_messages::temporal::api::{
    command::v1::command::Attributes::ContinueAsNewWorkflowExecutionCommandAttributes as ContinueAsNew,
    common::v1::{Payload, Payloads},
    enums::v1::{
        CommandType, EventType as E, UpdateAdmittedEventOrigin,
        UpdateWorkflowExecutionLifecycleStage as Stage,
    },
    history::v1::history_event::Attributes,
    protocol::v1::{Message, message::SequencingId},
    update::v1 as update,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;

use super::pair::*;
use crate::cluster::{Cluster, stop, until, within};

fn message<M: prost::Message + Name>(update_id: &str, body: &M) -> Message {
    Message {
        id: format!("{update_id}/{}", M::NAME),
        protocol_instance_id: update_id.into(),
        body: Some(prost_types::Any {
            type_url: format!("type.googleapis.com/{}", M::full_name()),
            value: body.encode_to_vec(),
        }),
        ..Default::default()
    }
}

fn meta(update_id: &str) -> Option<update::Meta> {
    Some(update::Meta {
        update_id: update_id.into(),
        ..Default::default()
    })
}

/// What a worker of this cluster answers.
fn outcome(cluster: &Cluster) -> Option<update::Outcome> {
    let payloads = vec![Payload {
        data: cluster.name.into(),
        ..Default::default()
    }];
    let value = Some(update::outcome::Value::Success(Payloads { payloads }));
    Some(update::Outcome { value })
}

fn wait_for(stage: Stage) -> Option<update::WaitPolicy> {
    let lifecycle_stage = stage.into();
    Some(update::WaitPolicy { lifecycle_stage })
}

/// Sends an update to the workflow `a`, which a worker accepts.
pub async fn accept(cluster: &Cluster, update_id: &str) {
    let request = api::UpdateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("a", ""),
        wait_policy: wait_for(Stage::Accepted),
        request: Some(update::Request {
            meta: meta(update_id),
            input: Some(update::Input {
                name: "set".into(),
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    // The update travels in a speculative task, which is lost if the simulator's small cache evicts
    // the run. The server then offers the update again, so the worker polls again, as SDKs do.
    let worker = async { while !try_to_accept(cluster, update_id).await {} };
    let (sent, ()) = tokio::join!(client.update_workflow_execution(request), worker);
    assert_eq!(sent.unwrap().into_inner().stage(), Stage::Accepted);
}

/// Takes the next task of `a`, and accepts its update. Returns false if that task no longer exists.
async fn try_to_accept(cluster: &Cluster, update_id: &str) -> bool {
    let task = cluster.task("a").await;
    let Some(SequencingId::EventId(after)) = task.messages[0].sequencing_id else {
        panic!("{task:?}");
    };
    let acceptance = update::Acceptance {
        accepted_request_message_id: task.messages[0].id.clone(),
        accepted_request_sequencing_event_id: after,
        accepted_request: None,
    };
    let mut answer = completion(&task);
    answer.messages = vec![message(update_id, &acceptance)];
    let mut worker = cluster.workflows();
    match worker.respond_workflow_task_completed(answer).await {
        Ok(_) => true,
        Err(error) if error.code() == tonic::Code::NotFound => false,
        Err(error) => panic!("{error}"),
    }
}

/// A worker completes an update; whether that is taken.
async fn complete(cluster: &Cluster, update_id: &str) -> bool {
    cluster.signal("a").await;
    let response = update::Response {
        meta: meta(update_id),
        outcome: outcome(cluster),
    };
    let mut answer = completion(&cluster.task("a").await);
    answer.messages = vec![message(update_id, &response)];
    let mut worker = cluster.workflows();
    worker.respond_workflow_task_completed(answer).await.is_ok()
}

async fn result(cluster: &Cluster, update_id: &str) -> Option<update::Outcome> {
    let request = api::PollWorkflowExecutionUpdateRequest {
        namespace: "orders".into(),
        update_ref: Some(update::UpdateRef {
            workflow_execution: run("a", ""),
            update_id: update_id.into(),
        }),
        wait_policy: wait_for(Stage::Completed),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    let polled = client.poll_workflow_execution_update(within(request, 30_000));
    polled.await.unwrap().into_inner().outcome
}

async fn with_idle_run() -> (Cluster, Cluster) {
    let (west, east) = replicating().await;
    west.begin(starting("a")).await;
    west.work("a", vec![]).await;
    (west, east)
}

#[tokio::test]
async fn an_accepted_update_is_completed_once_on_whichever_side() {
    simulate();
    let (west, east) = with_idle_run().await;
    accept(&west, "there").await;
    accept(&west, "back").await;
    fail_over(&west, &east, &["a"]).await;
    assert!(complete(&east, "there").await);
    fail_over(&east, &west, &["a"]).await;
    assert!(complete(&west, "back").await);
    assert!(!complete(&west, "there").await);
    assert_eq!(result(&west, "there").await, outcome(&east));
    assert_eq!(result(&west, "back").await, outcome(&west));
    let events = west.events("a", "").await;
    assert_eq!(
        versions_of(&events, E::WorkflowExecutionUpdateCompleted),
        [2, 11]
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn of_the_losing_sides_updates_those_are_admitted_again_that_the_winner_lacks() {
    simulate();
    let (west, east) = with_idle_run().await;
    alike(&west, &east, &["a"]).await;
    west.allow(&east, false, false).await;
    accept(&west, "completed").await;
    accept(&west, "accepted").await;
    accept(&west, "lost").await;
    east.fail_over_to("east").await;
    accept(&east, "completed").await;
    accept(&east, "accepted").await;
    assert!(complete(&east, "completed").await);

    let (waited, ()) = tokio::join!(result(&west, "completed"), west.connect(&east));
    assert_eq!(waited, outcome(&east));
    let admitted = async |cluster: &Cluster| {
        let events = cluster.events("a", "").await.into_iter();
        let found = events.filter_map(|event| match event.attributes? {
            Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(a) => {
                Some((a.origin(), a.request?.meta?.update_id, event.version))
            }
            _ => None,
        });
        found.collect::<Vec<_>>()
    };
    until("an update is admitted", async || {
        !admitted(&west).await.is_empty()
    })
    .await;
    let again = (UpdateAdmittedEventOrigin::Reapply, "lost".to_owned(), 2);
    assert_eq!(admitted(&east).await, [again]);
    east.work("a", completing()).await;
    alike(&west, &east, &["a"]).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn an_update_whose_retry_an_earlier_run_accepted_is_not_reapplied() {
    simulate();
    let (west, east) = with_idle_run().await;
    alike(&west, &east, &["a"]).await;
    west.allow(&east, false, false).await;
    for update_id in ["same run", "next run", "lost"] {
        accept(&west, update_id).await;
    }
    east.fail_over_to("east").await;
    for update_id in ["same run", "next run"] {
        accept(&east, update_id).await;
        east.signal("a").await;
        let next = ContinueAsNew(Default::default());
        east.work(
            "a",
            command(CommandType::ContinueAsNewWorkflowExecution, next),
        )
        .await;
        east.work("a", vec![]).await;
    }

    west.connect(&east).await;
    let admitted = async || {
        let events = east.events("a", "").await.into_iter();
        Vec::from_iter(events.filter_map(|event| match event.attributes? {
            Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(a) => {
                Some(a.request?.meta?.update_id)
            }
            _ => None,
        }))
    };
    until("the last update is reapplied", async || {
        admitted().await.contains(&"lost".into())
    })
    .await;
    assert_eq!(admitted().await, ["lost"]);
    stop([west, east]).await;
}
