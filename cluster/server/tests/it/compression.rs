//! Which responses a frontend compresses.

use futures::StreamExt;
use proto_ids::ShardId;
use proto_messages::temporal::api::{
    common::v1::{Payload, Payloads},
    workflowservice::v1 as api,
};
use proto_replication::temporal::server::api::adminservice::v1::{
    StreamWorkflowReplicationMessagesRequest,
    stream_workflow_replication_messages_response::Attributes,
};
use scenarios_sim::test_env::simulate;
use tonic::{Request, codec::CompressionEncoding::Gzip};

use crate::cluster::{Cluster, SHARDS, pair, start_request, stop, within};

/// Reads a shard's stream as `east` up to the first task. Returns whether it uses gzip.
async fn stream_uses_gzip(frontend: &Cluster, shard: ShardId, accept_gzip: bool) -> bool {
    let no_acks = futures::stream::pending::<StreamWorkflowReplicationMessagesRequest>();
    let mut request = Request::new(no_acks);
    for (key, value) in [
        ("temporal-client-cluster-id", 2),
        ("temporal-client-shard-id", shard.get()),
        ("temporal-server-cluster-id", 1),
        ("temporal-server-shard-id", shard.get()),
    ] {
        request.metadata_mut().insert(key, value.into());
    }
    let mut client = frontend.admin();
    if accept_gzip {
        client = client.accept_compressed(Gzip);
    }
    let opened = client.stream_workflow_replication_messages(request).await;
    let (headers, mut messages, _) = opened.unwrap().into_parts();
    loop {
        let message = messages.next().await.unwrap().unwrap();
        let Attributes::Messages(message) = message.attributes.unwrap();
        if !message.replication_tasks.is_empty() {
            return headers.contains_key("grpc-encoding");
        }
    }
}

#[tokio::test]
async fn a_replication_stream_uses_gzip_if_accepted_also_through_a_separate_frontend() {
    simulate();
    let (west, east) = pair(|config| config.membership.alone = false).await;
    let payload = Payload {
        data: vec![b'x'; 10_000].into(),
        ..Default::default()
    };
    let start = api::StartWorkflowExecutionRequest {
        input: Some(Payloads {
            payloads: vec![payload],
        }),
        ..start_request("large")
    };
    let mut client = west.workflows().accept_compressed(Gzip);
    let started = client.start_workflow_execution(within(start, 10_000)).await;
    assert!(!started.unwrap().metadata().contains_key("grpc-encoding"));

    let describe = api::DescribeNamespaceRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let described = client.describe_namespace(describe).await.unwrap();
    let id = described.into_inner().namespace_info.unwrap().id;
    let shard = ShardId::for_workflow(&id.as_str().into(), &"large".into(), SHARDS);
    let relay = west.another_frontend().await;
    for frontend in [&west, &relay] {
        assert!(stream_uses_gzip(frontend, shard, true).await);
        assert!(!stream_uses_gzip(frontend, shard, false).await);
    }
    stop([relay, west, east]).await;
}
