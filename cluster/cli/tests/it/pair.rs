//! The frontend of one cluster of a pair, for `replication status` and `verify`. It runs on in-memory
//! pipes, so tests can pause time.

use std::{
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, SystemTime},
};

use cluster_cli::{Inside, run_inside};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use proto_messages::temporal::api::{
    common::v1::WorkflowExecution,
    namespace::v1::NamespaceInfo,
    replication::v1::{ClusterReplicationConfig, NamespaceReplicationConfig},
    workflowservice::v1::*,
};
use proto_replication::meridian::replication::v1::*;
use proto_services::{
    meridian::replication::v1::replication_extension_service_server::{
        ReplicationExtensionService, ReplicationExtensionServiceServer,
    },
    temporal::api::workflowservice::v1::workflow_service_server::{
        WorkflowService, WorkflowServiceServer,
    },
};
use serde_json::Value;
use tokio::task::JoinSet;
use tokio_stream::StreamExt;
use tonic::{
    Request, Response, Status,
    codegen::BoxStream,
    transport::{Endpoint, Server},
};

/// The frontend of cluster west. Its peer is east.
#[derive(Default)]
pub struct West {
    /// The namespaces are named `ns-0`, `ns-1` and so on.
    pub namespaces: usize,
    pub is_standby: bool,
    /// Behaves like release 0.2.0.
    pub is_old: bool,
    pub format_level: Option<u32>,
    pub is_east_unreachable: bool,
    pub east_database_error: String,
    /// The warnings about stale databases.
    pub stale_databases: Vec<String>,
    /// The duration of each comparison. Each finds east complete.
    pub comparison_time: Duration,
    pub stored: Vec<Verification>,
    /// The messages of a full pass.
    pub full_pass: Vec<VerifyProgress>,
    pub comparisons: AtomicUsize,
    pub repairs: Mutex<Vec<RepairRunRequest>>,
}

/// The result of a command.
pub struct Printed {
    pub code: ExitCode,
    pub text: String,
    /// The JSON document, or null.
    pub json: Value,
}

/// A current result for `ns-0` without differences, 7 s old.
pub fn verified(from: &str, to: &str) -> Verification {
    Verification {
        namespace: "ns-0".into(),
        from_cluster: from.into(),
        to_cluster: to.into(),
        state: verification::State::Verified as i32,
        is_current: true,
        verified_time: Some(SystemTime::now().into()),
        full_pass_time: Some(SystemTime::now().into()),
        age: Duration::from_secs(7).try_into().ok(),
        checked_runs: 12,
        ..Default::default()
    }
}

/// A result with one finding about the copy in `cluster`.
pub fn different(from: &str, to: &str, kind: &str, cluster: &str, id: &str) -> Verification {
    Verification {
        state: verification::State::Different as i32,
        differing_runs: 1,
        findings: vec![VerificationFinding {
            execution: Some(WorkflowExecution {
                workflow_id: id.into(),
                run_id: "r".into(),
            }),
            cluster: cluster.into(),
            kind: kind.into(),
            ..Default::default()
        }],
        ..verified(from, to)
    }
}

pub async fn run(west: &Arc<West>, line: &str) -> Printed {
    let (client, server) = tokio::io::duplex(1 << 20);
    let connections = tokio_stream::once(Ok::<_, std::io::Error>(server));
    let router = Server::builder()
        .add_service(WorkflowServiceServer::from_arc(west.clone()))
        .add_service(ReplicationExtensionServiceServer::from_arc(west.clone()));
    let mut serving = JoinSet::new();
    serving.spawn(router.serve_with_incoming(connections.chain(tokio_stream::pending())));
    let mut client = Some(TokioIo::new(client));
    let connector = tower::service_fn(move |_| {
        std::future::ready(client.take().ok_or_else(|| std::io::Error::other("closed")))
    });
    let (said, mut pieces) = tokio::sync::mpsc::unbounded_channel();
    let inside = Inside {
        channel: Endpoint::from_static("http://west").connect_with_connector_lazy(connector),
        others: Default::default(),
        said,
        now: Box::new(SystemTime::now),
    };
    let code = run_inside(line.split(' ').map(String::from), inside).await;
    let pieces = Vec::from_iter(std::iter::from_fn(|| pieces.try_recv().ok()));
    let json = pieces.iter().find_map(|p| serde_json::from_str(p).ok());
    Printed {
        code,
        text: pieces.join("\n"),
        json: json.unwrap_or_default(),
    }
}

impl West {
    fn namespace(&self, name: String) -> DescribeNamespaceResponse {
        let clusters = ["west", "east"].map(|name| ClusterReplicationConfig {
            cluster_name: name.into(),
            ..Default::default()
        });
        DescribeNamespaceResponse {
            namespace_info: Some(NamespaceInfo {
                id: format!("id-of-{name}"),
                name,
                ..Default::default()
            }),
            replication_config: Some(NamespaceReplicationConfig {
                active_cluster_name: if self.is_standby { "east" } else { "west" }.into(),
                clusters: clusters.into(),
                ..Default::default()
            }),
            is_global_namespace: true,
            ..Default::default()
        }
    }

    fn east(&self) -> PeerStatus {
        let east = PeerStatus {
            cluster: "east".into(),
            address: "east:7233".into(),
            last_contact_time: Some(prost_types::Timestamp {
                seconds: 1_795_798_942,
                nanos: 0,
            }),
            last_contact_age: Duration::from_secs(15).try_into().ok(),
            ..Default::default()
        };
        match self.is_east_unreachable {
            true => PeerStatus {
                error: "no response within 3 s".into(),
                ..east
            },
            false => PeerStatus {
                is_reachable: true,
                database_error: self.east_database_error.clone(),
                shards: vec![caught_up("west")],
                ..east
            },
        }
    }
}

fn caught_up(reader: &str) -> ShardStatus {
    ShardStatus {
        remotes: vec![RemoteStatus {
            cluster: reader.into(),
            connected: true,
            ..Default::default()
        }],
        ..Default::default()
    }
}

#[tonic::async_trait]
impl WorkflowService for West {
    async fn get_cluster_info(
        &self,
        _: Request<GetClusterInfoRequest>,
    ) -> Result<Response<GetClusterInfoResponse>, Status> {
        Ok(Response::new(GetClusterInfoResponse {
            cluster_name: "west".into(),
            ..Default::default()
        }))
    }

    async fn describe_namespace(
        &self,
        request: Request<DescribeNamespaceRequest>,
    ) -> Result<Response<DescribeNamespaceResponse>, Status> {
        Ok(Response::new(
            self.namespace(request.into_inner().namespace),
        ))
    }

    async fn list_namespaces(
        &self,
        _: Request<ListNamespacesRequest>,
    ) -> Result<Response<ListNamespacesResponse>, Status> {
        let namespaces = (0..self.namespaces).map(|n| self.namespace(format!("ns-{n}")));
        Ok(Response::new(ListNamespacesResponse {
            namespaces: namespaces.collect(),
            ..Default::default()
        }))
    }
}

#[tonic::async_trait]
impl ReplicationExtensionService for West {
    async fn get_replication_status(
        &self,
        _: Request<GetReplicationStatusRequest>,
    ) -> Result<Response<GetReplicationStatusResponse>, Status> {
        let mut status = GetReplicationStatusResponse {
            cluster: "west".into(),
            shards: vec![caught_up("east")],
            old_copies: self.stale_databases.clone(),
            ..Default::default()
        };
        if !self.is_old {
            status.peers.push(self.east());
            status.releases.push(ClusterRelease {
                cluster: "west".into(),
                release: self.format_level.map(|format_level| Release {
                    format_level,
                    ..Default::default()
                }),
            });
        }
        Ok(Response::new(status))
    }

    async fn get_namespace_view(
        &self,
        _: Request<GetNamespaceViewRequest>,
    ) -> Result<Response<GetNamespaceViewResponse>, Status> {
        Ok(Response::new(GetNamespaceViewResponse::default()))
    }

    async fn check_completeness(
        &self,
        _: Request<CheckCompletenessRequest>,
    ) -> Result<Response<BoxStream<CheckCompletenessResponse>>, Status> {
        self.comparisons.fetch_add(1, Ordering::Relaxed);
        tokio::time::sleep(self.comparison_time).await;
        let message = CheckCompletenessResponse {
            checked_runs: 0,
            result: Some(Completeness::default()),
        };
        Ok(Response::new(Box::pin(tokio_stream::once(Ok(message)))))
    }

    async fn get_verification(
        &self,
        request: Request<GetVerificationRequest>,
    ) -> Result<Response<GetVerificationResponse>, Status> {
        if self.is_old {
            return Err(Status::unimplemented(""));
        }
        let mut verifications = self.stored.clone();
        verifications.retain(|v| !request.get_ref().local_only || v.from_cluster == "west");
        Ok(Response::new(GetVerificationResponse { verifications }))
    }

    async fn verify(
        &self,
        _: Request<VerifyRequest>,
    ) -> Result<Response<BoxStream<VerifyProgress>>, Status> {
        let messages = tokio_stream::iter(self.full_pass.clone()).map(Ok);
        Ok(Response::new(Box::pin(messages)))
    }

    async fn repair_run(
        &self,
        request: Request<RepairRunRequest>,
    ) -> Result<Response<RepairRunResponse>, Status> {
        self.repairs.lock().push(request.into_inner());
        Ok(Response::new(RepairRunResponse {
            reapplied_events: 2,
        }))
    }
}
