//! A replica keeps the event fields that it knows, and reports those that it does not.

use cluster_core::Start;
use proto_messages::temporal::api::{
    nexus::v1::PropagatedSerializationContext, workflowservice::v1::StartWorkflowExecutionRequest,
};
use proto_replication::temporal::server::api::replication::v1::replication_task::Attributes;
use replication_peer::dropped_fields;

use crate::{
    forms::{Stream, apply},
    reapplying::RUN,
    two_clusters::equal,
    world::{NAMESPACE, World, key},
};

#[tokio::test]
async fn a_standby_stores_the_nexus_serialization_context() {
    let world = World::new(1, 1).await;
    let _pullers = world.connect().await;
    let context = PropagatedSerializationContext {
        endpoint: "bank".to_owned(),
        ..Default::default()
    };
    let request = StartWorkflowExecutionRequest {
        propagated_nexus_serialization_context: Some(context.clone()),
        ..Default::default()
    };
    let start = Start {
        key: key("wf", RUN),
        request: Box::new(request),
        ..Default::default()
    };
    world.west.begin(start).await;
    equal(&world, "wf", RUN).await;

    let east = &world.east;
    east.reload_shard("wf").await;
    let stored = east.read("wf", RUN, |run| run.start.nexus_context.clone());
    assert_eq!(stored.await.flatten().as_deref(), Some(&context));
    assert!(dropped_fields::list(&east.rows).await.unwrap().is_empty());
}

#[tokio::test]
async fn events_with_an_unknown_field_are_applied_and_reported() {
    const FIELD_15_IS_1: [u8; 2] = [15 << 3, 1];
    let world = World::new(1, 1).await;
    world.west.start("wf", RUN).await;
    let mut task = Stream::all(&world.west, &world.east).await.pop().unwrap();
    let Some(Attributes::HistoryTaskAttributes(history)) = &mut task.attributes else {
        panic!("the task has events");
    };
    for blob in history.events.iter_mut().chain(&mut history.events_batches) {
        blob.data = [&blob.data[..], &FIELD_15_IS_1].concat().into();
    }
    apply(&world, &task).await.unwrap();

    equal(&world, "wf", RUN).await;
    let records = dropped_fields::list(&world.east.rows).await.unwrap();
    assert_eq!(records[NAMESPACE].fields, ["History.15"]);
}
