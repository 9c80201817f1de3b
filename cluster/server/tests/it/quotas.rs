//! Each rate limit, set by Temporal's key, refuses with Temporal's cause and scope.

use std::time::Duration;

use cluster_rpc::status::decode_detail;
use futures::{StreamExt, stream};
use prost::Message;
use proto_messages::temporal::api::{
    enums::v1::{
        ResourceExhaustedCause::{ConcurrentLimit, PersistenceLimit, RpsLimit},
        ResourceExhaustedScope::{Namespace, System},
    },
    errordetails::v1::ResourceExhaustedFailure,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::{
    authorization::call,
    cluster::{
        Cluster, poll_request, register, settings, start, start_request, start_with_worker, stop,
        until,
    },
};

const START: &str = "StartWorkflowExecution";
const LIST: &str = "ListWorkflowExecutions";
const POLL: &str = "PollWorkflowTaskQueue";
const UPDATE: &str = "UpdateNamespace";
const INFO: &str = "GetClusterInfo";

async fn ask(cluster: &Cluster, rpc: &str, nth: usize) -> Status {
    let namespace = "orders".to_owned();
    let request = match rpc {
        START => start_request(&nth.to_string()).encode_to_vec(),
        POLL => poll_request().encode_to_vec(),
        LIST => api::ListWorkflowExecutionsRequest {
            namespace,
            ..Default::default()
        }
        .encode_to_vec(),
        UPDATE => api::UpdateNamespaceRequest {
            namespace,
            ..Default::default()
        }
        .encode_to_vec(),
        _ => Vec::new(),
    };
    let path = format!("/temporal.api.workflowservice.v1.WorkflowService/{rpc}");
    call(&cluster.channel, &path, None, &request).await
}

#[tokio::test]
async fn every_limit_refuses_with_its_cause_and_scope() {
    simulate();
    #[rustfmt::skip] // a table
    let limits = [
        ("frontend.rps", START, RpsLimit, System),
        ("frontend.rps", INFO, RpsLimit, System),
        ("frontend.globalRPS", START, RpsLimit, System),
        ("frontend.namespaceRPS", START, RpsLimit, Namespace),
        ("frontend.globalNamespaceRPS", START, RpsLimit, Namespace),
        ("frontend.namespaceRPS.visibility", LIST, RpsLimit, Namespace),
        ("frontend.globalNamespaceRPS.visibility", LIST, RpsLimit, Namespace),
        ("frontend.rps.namespaceReplicationInducingAPIs", UPDATE, RpsLimit, System),
        ("frontend.namespaceRPS.namespaceReplicationInducingAPIs", UPDATE, RpsLimit, Namespace),
        ("frontend.globalNamespaceRPS.namespaceReplicationInducingAPIs", UPDATE, RpsLimit, Namespace),
        ("frontend.namespaceCount", POLL, ConcurrentLimit, Namespace),
        ("frontend.globalNamespaceCount", POLL, ConcurrentLimit, Namespace),
        ("history.rps", START, RpsLimit, System),
        ("history.namespaceRPS", START, RpsLimit, Namespace),
        ("matching.rps", POLL, RpsLimit, System),
        ("matching.namespaceRPS", POLL, RpsLimit, Namespace),
        ("history.persistenceMaxQPS", START, PersistenceLimit, System),
        ("history.persistenceGlobalMaxQPS", START, PersistenceLimit, System),
        ("system.visibilityPersistenceMaxReadQPS", LIST, PersistenceLimit, System),
    ];
    let folder = tempfile::tempdir().unwrap();
    for (key, rpc, cause, scope) in limits {
        let west = start("west", |config| {
            config.dynamic = settings(folder.path(), &[(key, "4")])
        })
        .await;
        register(&west, "orders", &[]).await;
        let answers = stream::iter(0..200)
            .map(|nth| ask(&west, rpc, nth))
            .buffer_unordered(16);
        let mut refusals =
            answers.filter(|a| std::future::ready(a.code() == Code::ResourceExhausted));
        let refused = refusals.next().await.expect(key);
        drop(refusals);
        let told: ResourceExhaustedFailure = decode_detail(&refused).expect(key);
        assert_eq!((told.cause(), told.scope()), (cause, scope), "{key}");
        if rpc != INFO {
            assert_eq!(
                ask(&west, INFO, 0).await.code(),
                Code::Ok,
                "operators get in beside {key}"
            );
        }
        west.node.kill().await;
    }
}

#[tokio::test]
async fn a_replication_stream_keeps_to_its_rate() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let west = start("west", |config| {
        config.cluster.shards = 1;
        config.dynamic = settings(
            folder.path(),
            &[("history.ReplicationStreamSenderHighPriorityQPS", "4")],
        );
    })
    .await;
    let east = start_with_worker("east", |config| config.cluster.shards = 1).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    let begun = Instant::now();
    for nth in 0..16 {
        assert_eq!(ask(&west, START, nth).await.code(), Code::Ok);
    }
    until("all have come", async || east.runs().await.len() == 16).await;
    // Four at once, and then four a second.
    assert!(begun.elapsed() >= Duration::from_secs(3));
    stop([west, east]).await;
}
