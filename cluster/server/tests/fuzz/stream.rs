//! Replication, both ways: histories and states from a cluster that makes them up, and acknowledgements of what was never sent.

use std::{sync::Arc, time::Duration};

use cluster_runtime::{SharedNetwork, Tasks};
use prost::Message;
use prost_reflect::{DynamicMessage, Value};
use proto_messages::{
    Wire,
    temporal::{
        api::{
            common::v1::DataBlob, operatorservice::v1::AddOrUpdateRemoteClusterRequest,
            replication::v1::NamespaceReplicationConfig, workflowservice::v1 as api,
        },
        server::api::{enums::v1::ReplicationTaskType, history::v1::VersionHistoryItem},
    },
};
use proto_replication::temporal::server::api::{
    adminservice::v1::StreamWorkflowReplicationMessagesRequest,
    replication::v1::{
        HistoryTaskAttributes, NamespaceTaskAttributes, ReplicationTask,
        replication_task::Attributes,
    },
};
use proto_services::temporal::{
    api::{
        operatorservice::v1::operator_service_client::OperatorServiceClient,
        workflowservice::v1::workflow_service_client::WorkflowServiceClient,
    },
    server::api::adminservice::v1::admin_service_client::AdminServiceClient,
};
use tonic::{Code, Request, transport::Channel};

use crate::{
    Findings,
    dice::Dice,
    impostor::Impostor,
    make::{Heard, Maker},
    wire::InOrder,
};

/// Runs that are told of at a time.
const RUNS: usize = 12;
/// The version that `east` writes in.
const VERSION: i64 = 2;

/// A run as far as `east` has told of it.
struct Run {
    workflow_id: String,
    run_id: String,
    next: i64,
}

/// The namespace `shared` is told of by `east`; then it is active here, with whatever that left.
pub async fn stream(
    network: &SharedNetwork,
    to: &Channel,
    seed: u64,
    count: usize,
    findings: &Findings,
) {
    let (east, tasks) = (Arc::new(Impostor::default()), Tasks::new("impostor"));
    let request = AddOrUpdateRemoteClusterRequest {
        frontend_address: east.serve(network, None, &tasks).await.to_string(),
        enable_remote_cluster_connection: true,
        enable_replication: true,
        ..Default::default()
    };
    let mut operator = OperatorServiceClient::new(to.clone());
    operator
        .add_or_update_remote_cluster(request)
        .await
        .expect("connects");
    crate::register(to, "shared", &["west", "east"]).await;
    fail_over(to, "east").await;
    let id = id_of_shared(to).await;

    let (descriptors, heard) = (crate::descriptors(), Heard::default());
    heard.tell("namespace_id", Value::String(id.clone()));
    let mut maker = Maker {
        dice: Dice::new(seed),
        heard: &heard,
        descriptors: &descriptors,
        namespace: "shared",
        strange_in: 20,
        filled: 2,
    };
    let mut runs = Vec::new();
    for _ in 0..count / 20 {
        let attributes = "temporal.server.api.replication.v1.NamespaceTaskAttributes";
        let attributes = maker.named(attributes).encode_in_order();
        let attributes = NamespaceTaskAttributes::decode(&*attributes).unwrap_or_default();
        east.tell(ReplicationTask {
            task_type: ReplicationTaskType::NamespaceTask as i32,
            attributes: Some(Attributes::NamespaceTaskAttributes(attributes)),
            ..Default::default()
        });
    }
    for _ in 0..count.div_ceil(500) {
        let sent: Vec<_> = (0..500).map(|_| task(&mut maker, &mut runs, &id)).collect();
        east.send(sent);
        east.all_taken(Duration::from_secs(120)).await;
    }
    for nth in 0..count.div_ceil(100) {
        acknowledge(to, &mut maker, nth, findings).await;
    }
    fail_over(to, "west").await;
    crate::calls::calls(to, "shared", seed, count, findings).await;
    tasks.shutdown(Duration::from_secs(5)).await;
}

async fn fail_over(to: &Channel, cluster: &str) {
    let request = api::UpdateNamespaceRequest {
        namespace: "shared".into(),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: cluster.into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let updated = WorkflowServiceClient::new(to.clone())
        .update_namespace(request)
        .await;
    updated.expect("fails over");
}

async fn id_of_shared(to: &Channel) -> String {
    let request = api::DescribeNamespaceRequest {
        namespace: "shared".into(),
        ..Default::default()
    };
    let described = WorkflowServiceClient::new(to.clone())
        .describe_namespace(request)
        .await;
    described
        .expect("is there")
        .into_inner()
        .namespace_info
        .expect("has an id")
        .id
}

fn task(maker: &mut Maker<'_>, runs: &mut Vec<Run>, namespace_id: &str) -> ReplicationTask {
    maker.strange_in = *maker.dice.pick(&[5, 50, 500, 5_000]);
    maker.filled = *maker.dice.pick(&[0, 1, 2, 8]);
    if maker.dice.once_in(4) {
        let made = maker.named("temporal.server.api.replication.v1.ReplicationTask");
        let mut task =
            ReplicationTask::from_wire(made.encode_in_order().into()).unwrap_or_default();
        if let Some(Attributes::HistoryTaskAttributes(_)) = &task.attributes {
            task.task_type = ReplicationTaskType::HistoryV2Task as i32;
        }
        return task;
    }
    if runs.len() < RUNS || maker.dice.once_in(20) {
        let number = maker.dice.number();
        let run_id = format!("00000000-0000-4000-8000-{:012x}", number >> 16);
        maker.heard.tell("run_id", Value::String(run_id.clone()));
        runs.truncate(RUNS - 1);
        runs.insert(
            0,
            Run {
                workflow_id: format!("order-{}", number % 6),
                run_id,
                next: 1,
            },
        );
    }
    let at = maker.dice.below(runs.len());
    let run = &mut runs[at];
    let events: Vec<_> = (0..=maker.dice.below(4) as i64)
        .map(|nth| event(maker, run.next + nth))
        .collect();
    let last = run.next + events.len() as i64 - 1;
    let history = maker
        .descriptors
        .get_message_by_name("temporal.api.history.v1.History");
    let mut history = DynamicMessage::new(history.expect("histories"));
    history.set_field_by_name(
        "events",
        Value::List(events.into_iter().map(Value::Message).collect()),
    );
    let attributes = HistoryTaskAttributes {
        namespace_id: namespace_id.into(),
        workflow_id: run.workflow_id.clone(),
        run_id: run.run_id.clone(),
        version_history_items: vec![VersionHistoryItem {
            event_id: last,
            version: VERSION,
        }],
        events: Some(DataBlob {
            encoding_type: 1,
            data: history.encode_in_order().into(),
        }),
        ..Default::default()
    };
    run.next = last + 1;
    ReplicationTask {
        task_type: ReplicationTaskType::HistoryV2Task as i32,
        attributes: Some(Attributes::HistoryTaskAttributes(attributes)),
        visibility_time: Some(Default::default()),
        ..Default::default()
    }
}

/// An event with any attributes; the first one of a run is its start.
fn event(maker: &mut Maker<'_>, event_id: i64) -> DynamicMessage {
    let mut event = maker.named("temporal.api.history.v1.HistoryEvent");
    if event_id == 1 {
        let started = "temporal.api.history.v1.WorkflowExecutionStartedEventAttributes";
        let started = Value::Message(maker.named(started));
        event.set_field_by_name("workflow_execution_started_event_attributes", started);
        event.set_field_by_name("event_type", Value::EnumNumber(1));
    }
    event.set_field_by_name("event_id", Value::I64(event_id));
    event.set_field_by_name("version", Value::I64(VERSION));
    event
}

/// Opens a stream as `east` and acknowledges anything.
async fn acknowledge(to: &Channel, maker: &mut Maker<'_>, nth: usize, findings: &Findings) {
    let of = "temporal.server.api.adminservice.v1.StreamWorkflowReplicationMessagesRequest";
    let acks: Vec<_> = (0..3)
        .filter_map(|_| {
            let made = maker.named(of).encode_in_order();
            StreamWorkflowReplicationMessagesRequest::from_wire(made.into()).ok()
        })
        .collect();
    let mut request = Request::new(tokio_stream::iter(acks));
    for (key, value) in [
        ("temporal-client-cluster-id", 2),
        ("temporal-client-shard-id", 1),
        ("temporal-server-cluster-id", 1),
        ("temporal-server-shard-id", 1),
    ] {
        let value = if maker.dice.once_in(8) {
            nth as i64 - 9
        } else {
            value
        };
        let value = value.to_string().parse().expect("a header");
        request.metadata_mut().insert(key, value);
    }
    let mut client = AdminServiceClient::new(to.clone());
    let read = async {
        let mut sent = client
            .stream_workflow_replication_messages(request)
            .await?
            .into_inner();
        while sent.message().await?.is_some() {}
        Ok::<_, tonic::Status>(())
    };
    if let Ok(Err(status)) = tokio::time::timeout(Duration::from_secs(2), read).await
        && matches!(status.code(), Code::Internal | Code::Unknown)
    {
        findings.add(&format!("stream: {status}"), &nth.to_string());
    }
}
