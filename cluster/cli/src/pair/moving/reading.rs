//! One reading of every cluster that can take part in a move. It is not from one instant.

use std::collections::BTreeMap;

use anyhow::{Context, bail, ensure};
use futures::future::join_all;
use proto_failover::meridian::failover::v1::{GetStatusRequest, GetStatusResponse};
use proto_messages::temporal::{
    api::workflowservice::v1::{DescribeNamespaceRequest, DescribeNamespaceResponse},
    server::api::persistence::v1::ClusterMetadata,
};
use tonic::{Code, Status};

use crate::{
    ConnectArgs, clusters,
    connect::Server,
    pair::{observed::Replica, sites, waiting::limited},
};

/// A cluster that the command can call.
pub(super) struct Member {
    pub name: String,
    pub connect: ConnectArgs,
    /// Where other clusters call it.
    pub peer_address: String,
}

pub(super) struct Reading {
    /// Those that have responded, in the order of the members.
    pub clusters: Vec<ClusterView>,
    /// Why the others have not.
    errors: BTreeMap<String, String>,
    /// The members before the first one that has responded.
    skipped: Vec<String>,
}

pub(super) struct ClusterView {
    pub name: String,
    pub server: Server,
    pub own: ClusterMetadata,
    /// Its records of other clusters.
    pub peers: BTreeMap<String, ClusterMetadata>,
    /// Its namespace of that name, even if it is no longer a replica, or the name is another's.
    pub namespace: Option<Replica>,
}

impl Reading {
    pub async fn take(members: &[Member], namespace: &str) -> Self {
        let reads = members
            .iter()
            .map(|member| limited(read(member, namespace)));
        let (mut clusters, mut errors) = (Vec::new(), BTreeMap::new());
        for (member, result) in members.iter().zip(join_all(reads).await) {
            match result {
                Ok(view) => clusters.push(view),
                Err(error) => errors.extend([(member.name.clone(), sites::cause(&error))]),
            }
        }
        let names = members.iter().map(|member| member.name.clone());
        Self {
            skipped: names.take_while(|name| errors.contains_key(name)).collect(),
            clusters,
            errors,
        }
    }

    pub fn get(&self, name: &str) -> Option<&ClusterView> {
        self.clusters.iter().find(|view| view.name == name)
    }

    /// Fails with a temporary error if the cluster has not responded.
    pub fn require(&self, name: &str) -> anyhow::Result<&ClusterView> {
        match (self.get(name), self.errors.get(name)) {
            (Some(view), _) => Ok(view),
            (None, Some(cause)) => {
                Err(Status::unavailable(cause)).context(format!("{name} does not respond"))
            }
            (None, None) => {
                bail!("the namespace has the cluster {name}, which is not part of this move")
            }
        }
    }

    /// Returns the namespace as its active cluster has it. If unrelated clusters use the name, the
    /// first member's namespace is meant.
    pub fn active_record(&self, name: &str) -> anyhow::Result<&Replica> {
        let all = self.clusters.iter().filter_map(|it| it.namespace.as_ref());
        let Some(first) = all.clone().next() else {
            for silent in self.errors.keys() {
                self.require(silent)?;
            }
            bail!("no cluster has the namespace {name}");
        };
        // A silent member may have another namespace of this name, which would be the one meant.
        if first.unfinished_move.is_none() {
            for silent in self.skipped.iter().filter(|it| !first.lists(it)) {
                self.require(silent)?;
            }
        }
        let same = all.filter(|record| record.id == first.id);
        let newest = same.max_by_key(|it| it.failover_version).unwrap_or(first);
        let active = self.require(&newest.active)?;
        let own = active.copy_of(newest);
        own.filter(|own| own.failover_version == newest.failover_version)
            .ok_or_else(|| Status::unavailable("it has not applied the last failover"))
            .with_context(|| format!("{name} is active in {}", active.name))
    }
}

impl ClusterView {
    /// Returns its record of this namespace, and not of another one with the same name.
    pub fn copy_of(&self, namespace: &Replica) -> Option<&Replica> {
        self.namespace.as_ref().filter(|own| own.id == namespace.id)
    }

    pub async fn status(&self, namespace: &str) -> anyhow::Result<GetStatusResponse> {
        let request = GetStatusRequest {
            namespace: namespace.to_owned(),
            wait: None,
        };
        let response = self.server.failover().get_status(request).await;
        let response = response.context(self.server.cannot("read the status"))?;
        Ok(response.into_inner())
    }

    /// Whether it is still deleting an earlier copy. It ignores the namespace until then.
    pub async fn is_deleting(&self, namespace: &Replica) -> anyhow::Result<bool> {
        let request = DescribeNamespaceRequest {
            id: namespace.id.clone(),
            ..Default::default()
        };
        Ok(self.copy_of(namespace).is_none() && describe(&self.server, request).await?.is_some())
    }
}

async fn read(member: &Member, namespace: &str) -> anyhow::Result<ClusterView> {
    let server = member.connect.connect().await?;
    let name = clusters::current_name(&server).await?;
    ensure!(
        name == member.name,
        "{} is a frontend of {name}",
        server.address()
    );
    let all = clusters::all(&server).await?.into_iter();
    let mut peers = BTreeMap::from_iter(all.map(|it| (it.cluster_name.clone(), it)));
    let request = DescribeNamespaceRequest {
        namespace: namespace.to_owned(),
        ..Default::default()
    };
    Ok(ClusterView {
        namespace: describe(&server, request).await?.and_then(sites::replica),
        own: peers.remove(&name).unwrap_or_default(),
        name,
        server,
        peers,
    })
}

async fn describe(
    server: &Server,
    request: DescribeNamespaceRequest,
) -> anyhow::Result<Option<DescribeNamespaceResponse>> {
    match server.workflow().describe_namespace(request).await {
        Ok(described) => Ok(Some(described.into_inner())),
        Err(status) if status.code() == Code::NotFound => Ok(None),
        Err(status) => Err(status).context(server.cannot("describe the namespace")),
    }
}
