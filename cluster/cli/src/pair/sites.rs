//! Calls a pair's clusters and witness with the operator's certificate from the pair's directory.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, ensure};
use certs::{Served, ServerVerifier, Source, Store};
use cluster_cli_connection::{TlsFiles, Unreachable};
use cluster_runtime::helm_values::DIGEST_HEADER;
use futures::future::join_all;
use namespaces_keys::{BackupSetting, Move, Setting, SyncPair};
use proto_failover::meridian::failover::v1::{
    GetStatusRequest, GetStatusResponse, ListHostFilesRequest,
};
use proto_messages::{
    temporal::api::{enums::v1::NamespaceState, workflowservice::v1::DescribeNamespaceResponse},
    time::duration_from_proto,
};
use proto_replication::meridian::replication::v1::CompareRunsRequest;
use tokio::net::TcpStream;
use tonic::Code;

use super::{
    authorities::WITNESS,
    description::{Description, Site, host_of},
    observed::{Cluster, Observed, Replica},
    waiting::limited,
};
use crate::{
    ConnectArgs,
    certificates::{OPERATOR, Operator},
    clusters,
    connect::Server,
    namespaces, output,
};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Sites<'a> {
    pub description: &'a Description,
    root: PathBuf,
    operator: &'a Operator,
}

impl<'a> Sites<'a> {
    pub(super) fn new(description: &'a Description, root: &Path, operator: &'a Operator) -> Self {
        Self {
            description,
            root: root.to_owned(),
            operator,
        }
    }

    /// Opens a new connection, because hosts restart while a command waits.
    pub(super) async fn connect(&self, name: &str) -> anyhow::Result<Server> {
        let site = self
            .description
            .site(name)
            .with_context(|| format!("{name} is not a site of this pair"))?;
        self.operator_args(site).connect().await
    }

    pub(super) fn operator_args(&self, site: &Site) -> ConnectArgs {
        self.args_of(OPERATOR, &site.frontend())
    }

    fn args_of(&self, holder: &str, address: &str) -> ConnectArgs {
        let [ca, certificate, key] = self.credential_files(holder).map(Some);
        let mut args = ConnectArgs::direct(
            address,
            &TlsFiles {
                ca,
                certificate,
                key,
                server_name: None,
            },
        );
        args.reason.clone_from(&self.operator.reason);
        args.identity = self.operator.identity.clone().unwrap_or_default();
        args
    }

    pub(super) async fn observe(&self) -> Observed {
        let members = self.description.witness_members();
        let (clusters, witness) = tokio::join!(
            join_all(
                self.description
                    .sites
                    .iter()
                    .map(|site| limited(self.read_cluster(&site.name)))
            ),
            join_all(members.iter().map(|member| self.read_certificate(member))),
        );
        let mut observed = Observed::default();
        for (site, result) in self.description.sites.iter().zip(clusters) {
            match result {
                Ok(cluster) => observed.clusters.extend([(site.name.clone(), cluster)]),
                Err(error) => {
                    if error
                        .downcast_ref()
                        .is_some_and(Unreachable::suggests_rejection)
                        && self.read_certificate(&site.frontend()).await.is_ok()
                    {
                        observed.rejecting.insert(site.name.clone());
                    }
                    observed.errors.insert(site.name.clone(), cause(&error));
                }
            }
        }
        for (member, result) in members.into_iter().zip(witness) {
            match result {
                Ok(served) => {
                    if self.description.release(WITNESS).is_some() {
                        let digest = limited(self.read_witness_values(&member)).await;
                        observed.witness_values = digest.ok();
                    }
                    observed.witness.insert(member, served);
                }
                Err(error) => observed.errors.extend([(member, cause(&error))]),
            }
        }
        observed
    }

    /// Returns the verdicts of `meridian status` at a site.
    pub(super) async fn status(&self, site: &str) -> anyhow::Result<GetStatusResponse> {
        let server = self.connect(site).await?;
        let status = server
            .failover()
            .get_status(GetStatusRequest::default())
            .await;
        Ok(status
            .with_context(|| server.cannot("read the status"))?
            .into_inner())
    }

    /// Whether a site may still be missing runs that are older than its replica.
    pub(super) async fn is_partial(&self, site: &str, namespace: &Replica) -> anyhow::Result<bool> {
        let server = self.connect(site).await?;
        let request = CompareRunsRequest {
            namespace_id: namespace.id.clone(),
            namespace: namespace.name.clone(),
            ..Default::default()
        };
        match server.replication().compare_runs(request).await {
            Ok(compared) => Ok(compared.into_inner().is_partial),
            Err(status) if status.code() == Code::NotFound => Ok(true),
            Err(status) => Err(status).context(server.cannot("check the replica")),
        }
    }

    async fn read_cluster(&self, name: &str) -> anyhow::Result<Cluster> {
        let server = self.connect(name).await?;
        let actual = clusters::current_name(&server).await?;
        ensure!(
            actual == name,
            "{} is a frontend of {actual}",
            server.address()
        );
        let mut cluster = Cluster::default();
        for record in clusters::all(&server).await? {
            if record.cluster_name == name {
                cluster.own = record;
            } else {
                cluster.peers.insert(record.cluster_name.clone(), record);
            }
        }
        let replicas = namespaces::all(&server)
            .await?
            .into_iter()
            .filter_map(replica);
        cluster.replicas = replicas
            .filter(|one| one.lists(name))
            .map(|one| (one.name.clone(), one))
            .collect();
        match server
            .failover()
            .list_host_files(ListHostFilesRequest {})
            .await
        {
            Err(status) if status.code() == Code::Unimplemented => {}
            listed => {
                let listed = listed.with_context(|| server.cannot("list the hosts"))?;
                let listed = listed.into_inner();
                cluster.hosts = Some(listed.hosts);
                cluster.gateways = listed.gateways;
                cluster.pair = listed.pair;
            }
        }
        Ok(cluster)
    }

    async fn read_certificate(&self, address: &str) -> anyhow::Result<Served> {
        let [ca, certificate, key] = self.credential_files(OPERATOR);
        let store = Store::open(Source::mutual(ca, certificate, key)).await?;
        let mut client =
            Arc::unwrap_or_clone(store.client().config().context("the operator has no CA")?);
        // Nothing is sent, and the caller inspects the certificate. An etcd can have its own CA.
        client
            .dangerous()
            .set_certificate_verifier(Arc::new(ServerVerifier::accepting_all()));
        let handshake = async {
            Served::read(
                TcpStream::connect(address).await?,
                host_of(address),
                &client,
            )
            .await
        };
        Ok(tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake)
            .await
            .ok()
            .context("timed out")??)
    }

    /// The witness does not trust the operator's CA. It accepts a connection with its own certificate,
    /// and refuses each call on it, but every response has the digest.
    async fn read_witness_values(&self, address: &str) -> anyhow::Result<String> {
        let witness = self.args_of(WITNESS, address).connect().await?;
        let response = (witness.failover().get_status(GetStatusRequest::default())).await;
        let refusal = response.err().context("this is not a witness")?;
        let digest = refusal.metadata().get(DIGEST_HEADER).context("no digest")?;
        Ok(digest.to_str()?.to_owned())
    }

    fn credential_files(&self, holder: &str) -> [PathBuf; 3] {
        let folder = self.root.join(holder);
        let own = |extension| folder.join(holder).with_extension(extension);
        [folder.join("ca.pem"), own("pem"), own("key")]
    }
}

/// Omits the advice of a connection error, which names flags that these commands do not have.
pub(super) fn cause(error: &anyhow::Error) -> String {
    let text = output::explain(error);
    if !error.is::<Unreachable>() {
        return text;
    }
    let end = [": ", ". "].iter().filter_map(|mark| text.find(mark)).min();
    text[..end.unwrap_or(text.len())].replace(
        "in --tls-ca-path (by default, the system's CAs)",
        "of this pair",
    )
}

pub(super) fn replica(described: DescribeNamespaceResponse) -> Option<Replica> {
    let info = described.namespace_info?;
    if info.name == "temporal-system" || info.state() == NamespaceState::Deleted {
        return None;
    }
    let replication = described.replication_config?;
    let synchronous = SyncPair::read(&info.data)
        .into_iter()
        .flat_map(SyncPair::clusters);
    Some(Replica {
        synchronous: synchronous.map(str::to_owned).collect(),
        automatic: Setting::read(&info.data).unwrap_or_default(),
        retention: duration_from_proto(
            (described
                .config
                .and_then(|it| it.workflow_execution_retention_ttl))
            .as_ref(),
        ),
        backup: match BackupSetting::read(&info.data) {
            Ok(BackupSetting::On(backup)) => Some(backup),
            _ => None,
        },
        unfinished_move: Move::read(&info.data).ok().flatten(),
        name: info.name,
        id: info.id,
        active: replication.active_cluster_name,
        failover_version: described.failover_version,
        clusters: replication
            .clusters
            .into_iter()
            .map(|one| one.cluster_name)
            .collect(),
    })
}
