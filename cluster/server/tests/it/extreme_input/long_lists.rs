//! The work for a request grows in proportion to its lists. Comparing all pairs of their elements
//! would take minutes in these tests.

use std::time::{Duration, Instant};

use prost::{Message as _, Name};
use proto_messages::temporal::api::{
    command::v1::{Command, StartTimerCommandAttributes, command::Attributes},
    common::v1::{Callback, Link, callback, link},
    protocol::v1::Message,
    update::v1::Rejection,
    workflowservice::v1 as api,
};

use super::stored::client;
use crate::cluster::{poll_request, register, start, start_request, stop, within};

const ELEMENTS: usize = 50_000;
const TIME_MAX: Duration = Duration::from_secs(15);

#[tokio::test]
async fn too_many_links_are_refused_before_they_are_compared() {
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let links = |job: &str| {
        let variant = Some(link::Variant::BatchJob(link::BatchJob {
            job_id: job.into(),
        }));
        vec![Link { variant }; ELEMENTS]
    };
    let nexus = callback::Nexus {
        url: cluster_nexus::SYSTEM_CALLBACK.into(),
        ..Default::default()
    };
    let request = api::StartWorkflowExecutionRequest {
        links: links("a"),
        completion_callbacks: vec![Callback {
            variant: Some(callback::Variant::Nexus(nexus)),
            links: links("b"),
        }],
        ..start_request("links")
    };
    let began = Instant::now();
    let refused = client(&west).start_workflow_execution(request).await;
    assert!(began.elapsed() < TIME_MAX, "{:?}", began.elapsed());
    let refused = refused.unwrap_err();
    assert!(
        refused.message().contains("10 links per request"),
        "{refused}"
    );
    stop([west]).await;
}

/// Completes a task with a list whose last element is invalid, and returns the refusal.
async fn refusal_of(commands: Vec<Command>, messages: Vec<Message>) -> String {
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    let mut request = start_request("long");
    request
        .workflow_task_timeout
        .get_or_insert_default()
        .seconds = 120;
    let mut client = client(&west);
    client.start_workflow_execution(request).await.unwrap();
    let task = client.poll_workflow_task_queue(within(poll_request(), 30_000));
    let completion = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: task.await.unwrap().into_inner().task_token,
        commands,
        messages,
        ..Default::default()
    };
    let began = Instant::now();
    let refused = client.respond_workflow_task_completed(completion).await;
    assert!(began.elapsed() < TIME_MAX, "{:?}", began.elapsed());
    stop([west]).await;
    refused.unwrap_err().message().to_owned()
}

#[tokio::test]
async fn many_timers_are_checked_in_linear_time() {
    let timer = |number: usize| Command {
        attributes: Some(Attributes::StartTimerCommandAttributes(
            StartTimerCommandAttributes {
                timer_id: format!("{number:05}"),
                start_to_fire_timeout: Duration::from_secs(60).try_into().ok(),
            },
        )),
        ..Default::default()
    };
    let refusal = refusal_of((0..ELEMENTS).chain([0]).map(timer).collect(), Vec::new()).await;
    assert!(refusal.contains("StartTimerDuplicateId"), "{refusal}");
}

#[tokio::test]
async fn many_update_messages_are_checked_in_linear_time() {
    let rejection = Rejection {
        rejected_request: Some(Default::default()),
        ..Default::default()
    };
    let message = |number: usize| Message {
        id: format!("{number:05}"),
        protocol_instance_id: format!("{number:05}"),
        body: (number < ELEMENTS).then(|| prost_types::Any {
            type_url: format!("/{}", Rejection::full_name()),
            value: rejection.encode_to_vec(),
        }),
        ..Default::default()
    };
    let refusal = refusal_of(Vec::new(), (0..=ELEMENTS).map(message).collect()).await;
    assert!(refusal.contains("nil message body"), "{refusal}");
}
