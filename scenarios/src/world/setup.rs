//! Makes a world of separate clusters into the drill's: clusters know each other through the links, and
//! the namespace exists on all of them. Everything goes through the public API.

use std::time::Duration;

use anyhow::Context;
use proto_messages::temporal::api::{
    enums::v1::IndexedValueType,
    namespace::v1::{NamespaceConfig, UpdateNamespaceInfo},
    nexus::v1::{
        EndpointSpec, EndpointTarget,
        endpoint_target::{Variant, Worker},
    },
    operatorservice::v1::{
        AddOrUpdateRemoteClusterRequest, AddSearchAttributesRequest, CreateNexusEndpointRequest,
    },
    replication::v1::{ClusterReplicationConfig, NamespaceReplicationConfig},
    workflowservice::v1::{
        DescribeNamespaceRequest, DescribeNamespaceResponse, RegisterNamespaceRequest,
        UpdateNamespaceRequest,
    },
};
use proto_replication::meridian::replication::v1::GetNamespaceViewRequest;
use proto_services::temporal::api::operatorservice::v1::operator_service_client::OperatorServiceClient;
use scenarios_load::{
    client::Client,
    connect::{Connections, local, timed},
    script::SEARCH_ATTRIBUTE,
};
use tokio::time::Instant;
use tonic::{Code, Status};

use super::{NAMESPACE, World};
use crate::{
    definition::{self, Span},
    workload::Side,
};

/// How long setting up may take in all.
const SETUP: Duration = Duration::from_secs(60);

/// Deadline of each call.
const CALL: Duration = Duration::from_secs(10);

impl World {
    /// Connects the clusters, registers the namespace on the first and waits until all have it.
    pub(crate) async fn set_up(&self, drill: &definition::World) -> anyhow::Result<()> {
        self.connect().await?;
        self.register(drill).await?;
        self.wait_for_namespaces(drill.homes()).await?;
        let sides = Side::all(self);
        for side in sides.iter().filter(|s| drill.homes().contains(&s.cluster)) {
            wait_until_whole(side).await?;
        }
        if let Some(first) = sides.first().filter(|_| drill.backup) {
            super::backup::enable(first).await?;
        }
        Ok(())
    }

    /// Connects clusters anew of which one came back empty, and has the namespace told again.
    pub(crate) async fn connect_again(&self) -> anyhow::Result<()> {
        self.connect().await?;
        for cluster in &self.clusters {
            let connections = cluster.connections();
            let active = match describe(&cluster.client()).await {
                Ok(known) => {
                    known
                        .replication_config
                        .unwrap_or_default()
                        .active_cluster_name
                }
                Err(_) => continue,
            };
            if active == cluster.name {
                tell_again(&connections).await?;
            }
        }
        let all: Vec<_> = self.clusters.iter().map(|c| c.name.clone()).collect();
        self.wait_for_namespaces(&all).await
    }

    async fn wait_for_namespaces(&self, homes: &[String]) -> anyhow::Result<()> {
        let homes = self.clusters.iter().filter(|c| homes.contains(&c.name));
        for cluster in homes {
            wait_for_namespace(&cluster.client())
                .await
                .with_context(|| {
                    format!("the namespace did not become available on {}", cluster.name)
                })?;
        }
        Ok(())
    }

    async fn connect(&self) -> anyhow::Result<()> {
        for link in &self.links {
            let caller = self.cluster(&link.from)?.connections();
            let request = AddOrUpdateRemoteClusterRequest {
                frontend_address: link.address.to_string(),
                enable_remote_cluster_connection: true,
                enable_replication: true,
                ..Default::default()
            };
            retry(|| {
                let (caller, request) = (caller.clone(), request.clone());
                async move {
                    OperatorServiceClient::new(caller.channel())
                        .add_or_update_remote_cluster(timed(request, CALL))
                        .await
                }
            })
            .await
            .with_context(|| {
                format!(
                    "cannot add {} as a remote cluster of {}",
                    link.to, link.from
                )
            })?;
        }
        Ok(())
    }

    async fn register(&self, drill: &definition::World) -> anyhow::Result<()> {
        let first = self.clusters.first().context("the drill has no cluster")?;
        let request = RegisterNamespaceRequest {
            namespace: NAMESPACE.to_owned(),
            description: "made by a drill".to_owned(),
            workflow_execution_retention_period: Some(retention(drill.retention)),
            clusters: named(drill.homes()),
            active_cluster_name: first.name.clone(),
            is_global_namespace: drill.homes().len() > 1,
            ..Default::default()
        };
        let connections = first.connections();
        retry(|| {
            let (connections, request) = (connections.clone(), request.clone());
            async move {
                connections
                    .api()
                    .register_namespace(timed(request, CALL))
                    .await
            }
        })
        .await
        .context("cannot register the namespace")?;
        add_keyword(&connections, SEARCH_ATTRIBUTE).await
    }
}

/// Adds a search attribute to the namespace.
pub(crate) async fn add_keyword(connections: &Connections, name: &str) -> anyhow::Result<()> {
    let request = AddSearchAttributesRequest {
        namespace: NAMESPACE.to_owned(),
        search_attributes: [(name.to_owned(), IndexedValueType::Keyword as i32)].into(),
    };
    retry(async || {
        let mut operator = OperatorServiceClient::new(connections.channel());
        operator
            .add_search_attributes(timed(request.clone(), CALL))
            .await
    })
    .await
    .context("cannot add the search attribute")
}

/// Creates a Nexus endpoint that leads to a task queue of the namespace.
pub(crate) async fn add_endpoint(
    connections: &Connections,
    name: &str,
    task_queue: &str,
) -> anyhow::Result<()> {
    add_endpoint_in(connections, name, NAMESPACE, task_queue).await
}

/// Like [`add_endpoint`], for any namespace.
pub(crate) async fn add_endpoint_in(
    connections: &Connections,
    name: &str,
    namespace: &str,
    task_queue: &str,
) -> anyhow::Result<()> {
    let worker = Worker {
        namespace: namespace.to_owned(),
        task_queue: task_queue.to_owned(),
    };
    let target = Some(EndpointTarget {
        variant: Some(Variant::Worker(worker)),
    });
    let request = CreateNexusEndpointRequest {
        spec: Some(EndpointSpec {
            name: name.to_owned(),
            description: None,
            target,
        }),
    };
    retry(async || {
        let mut operator = OperatorServiceClient::new(connections.channel());
        match operator
            .create_nexus_endpoint(timed(request.clone(), CALL))
            .await
        {
            Err(status) if status.code() == Code::AlreadyExists => Ok(()),
            made => made.map(drop),
        }
    })
    .await
    .context("cannot create the Nexus endpoint")
}

/// The namespace as the cluster itself describes it.
pub(crate) async fn describe(client: &Client) -> Result<DescribeNamespaceResponse, Status> {
    let request = DescribeNamespaceRequest {
        namespace: client.namespace().to_owned(),
        ..Default::default()
    };
    let answer = client
        .connections()
        .api()
        .describe_namespace(local(request, Duration::from_secs(2)))
        .await?;
    Ok(answer.into_inner())
}

/// Changes something of the namespace, so that other clusters are notified of it.
async fn tell_again(connections: &Connections) -> anyhow::Result<()> {
    let request = UpdateNamespaceRequest {
        namespace: NAMESPACE.to_owned(),
        update_info: Some(UpdateNamespaceInfo {
            description: "made by a drill, and told again".to_owned(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut api = connections.api();
    api.update_namespace(timed(request, CALL)).await?;
    Ok(())
}

/// Changes where the namespace lives, whether it can live in several clusters, and how long it keeps closed workflows.
pub(crate) async fn update_namespace(
    connections: &Connections,
    clusters: &[String],
    promote: bool,
    keeps: Option<Span>,
) -> Result<(), Status> {
    let request = UpdateNamespaceRequest {
        namespace: NAMESPACE.to_owned(),
        promote_namespace: promote,
        config: keeps.map(|keeps| NamespaceConfig {
            workflow_execution_retention_ttl: Some(retention(keeps)),
            ..Default::default()
        }),
        replication_config: (!clusters.is_empty()).then(|| NamespaceReplicationConfig {
            clusters: named(clusters),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut api = connections.api();
    api.update_namespace(timed(request, CALL)).await?;
    Ok(())
}

pub(crate) fn named(clusters: &[String]) -> Vec<ClusterReplicationConfig> {
    let named = clusters.iter().map(|name| ClusterReplicationConfig {
        cluster_name: name.clone(),
        ..Default::default()
    });
    named.collect()
}

fn retention(span: Span) -> prost_types::Duration {
    proto_messages::time::duration_to_proto(span.get())
}

/// Makes `to` active by `UpdateNamespace`, as the tools of Temporal do.
pub(crate) async fn fail_over(to: &Side) -> Result<(), Status> {
    let request = UpdateNamespaceRequest {
        namespace: to.namespace(),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: to.cluster.clone(),
            ..Default::default()
        }),
        ..Default::default()
    };
    to.api().update_namespace(timed(request, CALL)).await?;
    Ok(())
}

async fn wait_for_namespace(client: &Client) -> anyhow::Result<()> {
    let begun = Instant::now();
    loop {
        match describe(client).await {
            Ok(_) => return Ok(()),
            Err(status) if begun.elapsed() > SETUP => {
                return Err(anyhow::Error::new(status).context("timed out"));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

/// A cluster that has fetched the namespace before the news of its registration came takes itself for partial until then.
pub(crate) async fn wait_until_whole(side: &Side) -> anyhow::Result<()> {
    let request = GetNamespaceViewRequest {
        namespace: side.namespace(),
        cluster: side.cluster.clone(),
    };
    retry(async || {
        let mut api = side.extension();
        let view = api.get_namespace_view(timed(request.clone(), CALL)).await?;
        match view.into_inner().is_partial {
            true => Err(Status::unavailable(
                "the cluster is still a partial replica",
            )),
            false => Ok(()),
        }
    })
    .await
    .with_context(|| format!("the namespace registration did not reach {}", side.cluster))
}

/// Repeats a call while clusters are still coming up. Done already counts as done.
async fn retry<T, F>(mut call: impl FnMut() -> F) -> anyhow::Result<()>
where
    F: Future<Output = Result<T, Status>>,
{
    let begun = Instant::now();
    loop {
        match call().await {
            Ok(_) => return Ok(()),
            Err(status) if status.code() == Code::AlreadyExists => return Ok(()),
            Err(status)
                if begun.elapsed() > SETUP
                    || matches!(status.code(), Code::InvalidArgument | Code::Unimplemented) =>
            {
                return Err(status.into());
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(200)).await,
        }
    }
}
