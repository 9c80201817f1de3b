//! One change of a running cluster. Each is safe to repeat.

use std::{collections::HashMap, fmt, time::Duration};

use anyhow::Context;
use namespaces_keys::{Backup, BackupSetting, DurabilityRequest, Policy, Setting};
use proto_failover::meridian::backup::v1::PrepareBackupRequest;
use proto_messages::temporal::{
    api::{
        namespace::v1::{NamespaceConfig, UpdateNamespaceInfo},
        operatorservice::v1::{AddOrUpdateRemoteClusterRequest, RemoveRemoteClusterRequest},
        replication::v1::NamespaceReplicationConfig,
        workflowservice::v1::{RegisterNamespaceRequest, UpdateNamespaceRequest},
    },
    server::api::persistence::v1::ClusterMetadata,
};
use proto_messages::time::duration_to_proto;
use tonic::{Code, Status};

use super::observed::Replica;
use crate::{connect::Server, namespaces, output};

/// For the namespaces that `meridian pair` registers.
pub(super) const RETENTION_DAYS: u16 = 3;

#[derive(Clone, Debug)]
pub(super) struct Action {
    /// The site that receives the request.
    pub site: String,
    pub change: Change,
}

#[derive(Clone, Debug)]
pub(super) enum Change {
    Connect {
        peer: String,
        request: AddOrUpdateRemoteClusterRequest,
    },
    Disconnect {
        peer: String,
    },
    /// The site becomes active.
    Register {
        namespace: String,
        clusters: Vec<String>,
        retention_days: u16,
    },
    AddReplica {
        namespace: Replica,
        cluster: String,
    },
    RemoveReplica {
        namespace: Replica,
        cluster: String,
    },
    MakeSynchronous {
        namespace: String,
        standby: String,
    },
    /// Also turns automatic failover off.
    MakeAsynchronous {
        namespace: String,
    },
    Arm {
        namespace: String,
        policy: Policy,
    },
    Disarm {
        namespace: String,
    },
    SetRetention {
        namespace: String,
        retention: Duration,
        is_shorter: bool,
    },
    BackUp {
        namespace: String,
        backup: Backup,
        is_shorter: bool,
    },
}

impl Change {
    /// Registers a peer, or replaces its `stored` record. A peer that is paused stays paused.
    pub(super) fn connect(peer: &str, address: String, stored: Option<&ClusterMetadata>) -> Self {
        let request = AddOrUpdateRemoteClusterRequest {
            frontend_address: address,
            enable_remote_cluster_connection: stored.is_none_or(|c| c.is_connection_enabled),
            enable_replication: stored.is_none_or(|c| c.is_replication_enabled),
            ..Default::default()
        };
        Self::Connect {
            peer: peer.to_owned(),
            request,
        }
    }

    pub(super) fn at(self, site: &str) -> Action {
        Action {
            site: site.to_owned(),
            change: self,
        }
    }

    pub(super) fn reduces_protection(&self) -> bool {
        match self {
            Self::MakeAsynchronous { .. } | Self::Disarm { .. } => true,
            Self::SetRetention { is_shorter, .. } | Self::BackUp { is_shorter, .. } => *is_shorter,
            _ => false,
        }
    }

    /// Whether writes depend on the standby or the witness afterwards.
    pub(super) fn raises_protection(&self) -> bool {
        matches!(self, Self::MakeSynchronous { .. } | Self::Arm { .. })
    }
}

impl Action {
    pub(super) async fn run(&self, server: &Server) -> anyhow::Result<()> {
        self.send(server)
            .await
            .with_context(|| server.cannot(&self.to_string()))
    }

    async fn send(&self, server: &Server) -> Result<(), Status> {
        match self.change.clone() {
            Change::Connect { request, .. } => server
                .operator()
                .add_or_update_remote_cluster(request)
                .await
                .map(drop),
            Change::Disconnect { peer } => {
                let request = RemoveRemoteClusterRequest { cluster_name: peer };
                unless(
                    Code::NotFound,
                    server.operator().remove_remote_cluster(request).await,
                )
            }
            Change::Register {
                namespace,
                clusters,
                retention_days,
            } => {
                let request = RegisterNamespaceRequest {
                    namespace,
                    workflow_execution_retention_period: Some(prost_types::Duration {
                        seconds: i64::from(retention_days) * 86_400,
                        nanos: 0,
                    }),
                    is_global_namespace: true,
                    clusters: namespaces::named(clusters),
                    active_cluster_name: self.site.clone(),
                    ..Default::default()
                };
                unless(
                    Code::AlreadyExists,
                    server.workflow().register_namespace(request).await,
                )
            }
            Change::AddReplica {
                mut namespace,
                cluster,
            } => {
                namespace.clusters.push(cluster);
                set_clusters(server, namespace).await
            }
            Change::RemoveReplica {
                mut namespace,
                cluster,
            } => {
                namespace.clusters.retain(|name| *name != cluster);
                set_clusters(server, namespace).await
            }
            Change::MakeSynchronous { namespace, standby } => {
                set_data(
                    server,
                    namespace,
                    DurabilityRequest::SyncWith(&standby).to_data(),
                )
                .await
            }
            Change::MakeAsynchronous { namespace } => {
                // One update, because a namespace that is only synchronous waits for a dead standby.
                let mut data = DurabilityRequest::Async.to_data();
                data.extend(Setting::Off.to_data());
                set_data(server, namespace, data).await
            }
            Change::Arm { namespace, policy } => {
                set_data(server, namespace, Setting::On(policy).to_data()).await
            }
            Change::Disarm { namespace } => {
                set_data(server, namespace, Setting::Off.to_data()).await
            }
            Change::SetRetention {
                namespace,
                retention,
                ..
            } => {
                let request = UpdateNamespaceRequest {
                    namespace,
                    config: Some(NamespaceConfig {
                        workflow_execution_retention_ttl: Some(duration_to_proto(retention)),
                        ..Default::default()
                    }),
                    ..Default::default()
                };
                server.workflow().update_namespace(request).await.map(drop)
            }
            Change::BackUp {
                namespace,
                mut backup,
                ..
            } => {
                let request = PrepareBackupRequest {
                    namespace: namespace.clone(),
                    uri: backup.uri.clone(),
                };
                let prepared = server.backup().prepare_backup(request).await?.into_inner();
                for warning in &prepared.warnings {
                    tell!("warning: {warning}");
                }
                // Release 0.6.0 returns no URI.
                if !prepared.uri.is_empty() {
                    backup.uri = prepared.uri;
                }
                set_data(server, namespace, BackupSetting::On(backup).to_data()).await
            }
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let site = &self.site;
        match &self.change {
            Change::Connect { peer, request } => write!(
                f,
                "connect {site} to {peer} at {}",
                request.frontend_address
            ),
            Change::Disconnect { peer } => write!(f, "remove cluster {peer} from {site}"),
            Change::Register { namespace, .. } => {
                write!(f, "register namespace {namespace}, active in {site}")
            }
            Change::AddReplica { namespace, cluster } => {
                write!(f, "replicate {} to {cluster}", namespace.name)
            }
            Change::RemoveReplica { namespace, cluster } => {
                write!(f, "stop replicating {} to {cluster}", namespace.name)
            }
            Change::MakeSynchronous { namespace, .. } => write!(f, "make {namespace} synchronous"),
            Change::MakeAsynchronous { namespace } => write!(f, "make {namespace} asynchronous"),
            Change::Arm { namespace, .. } => {
                write!(f, "configure automatic failover of {namespace}")
            }
            Change::Disarm { namespace } => write!(f, "turn off automatic failover of {namespace}"),
            Change::SetRetention {
                namespace,
                retention,
                ..
            } => {
                write!(
                    f,
                    "keep the closed runs of {namespace} for {}",
                    output::span(*retention)
                )
            }
            Change::BackUp {
                namespace, backup, ..
            } => {
                let (uri, retention) = (&backup.uri, output::span(backup.retention));
                write!(f, "back up {namespace} to {uri} for {retention}")
            }
        }
    }
}

/// Whether a peer's stored record describes the database that the peer has now.
pub(super) fn is_current(stored: &ClusterMetadata, actual: &ClusterMetadata) -> bool {
    stored.cluster_id == actual.cluster_id
        && stored.history_shard_count == actual.history_shard_count
        && stored.initial_failover_version == actual.initial_failover_version
        && stored.failover_version_increment == actual.failover_version_increment
}

/// `done` is the error after an earlier attempt whose response was lost.
fn unless<T>(done: Code, result: Result<T, Status>) -> Result<(), Status> {
    match result {
        Err(status) if status.code() != done => Err(status),
        _ => Ok(()),
    }
}

async fn set_clusters(server: &Server, namespace: Replica) -> Result<(), Status> {
    let request = UpdateNamespaceRequest {
        namespace: namespace.name,
        promote_namespace: true,
        replication_config: Some(NamespaceReplicationConfig {
            clusters: namespaces::named(namespace.clusters),
            ..Default::default()
        }),
        ..Default::default()
    };
    server.workflow().update_namespace(request).await.map(drop)
}

async fn set_data(
    server: &Server,
    namespace: String,
    data: HashMap<String, String>,
) -> Result<(), Status> {
    let request = UpdateNamespaceRequest {
        namespace,
        update_info: Some(UpdateNamespaceInfo {
            data,
            ..Default::default()
        }),
        ..Default::default()
    };
    server.workflow().update_namespace(request).await.map(drop)
}
