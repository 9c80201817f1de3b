//! How other clusters are called: the frontend's address from the cluster directory, a channel from the
//! pool for remote clusters. Whether a cluster may be called at all is the directory's word.

use std::{sync::Arc, time::Duration};

use cluster_rpc::{Channels, ClusterToken, INTERNAL_MESSAGE_BYTES_MAX, Lease, Traffic};
use cluster_runtime::{Key, Settings};
use namespaces::{ClusterInfo, Clusters};
use proto_ids::{ClusterName, NamespaceId};
use proto_replication::meridian::replication::v1::CompareRunsRequest;
use proto_services::{
    meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient,
    temporal::{
        api::workflowservice::v1::workflow_service_client::WorkflowServiceClient,
        server::api::adminservice::v1::admin_service_client::AdminServiceClient,
    },
};
use schema_store::queue::QueueStore;
use tonic::{
    Request, Status,
    metadata::{AsciiMetadataValue, MetadataMap},
    transport::Channel,
};

use crate::{contact::Contacts, tally::Tallies};

/// Whether histories go over connections of which the directory says that replication is disabled, as Temporal
/// Server has it by default.
pub(crate) static SEPARATE_FLAG: Key<bool> = Key::new(
    "history.enableSeparateReplicationEnableFlag",
    true,
    "Whether replication with a cluster can be disabled separately from its connection.",
);

pub(crate) static PING_INTERVAL: Key<Duration> = Key::new(
    "system.remoteClusterPingInterval",
    Duration::from_secs(1),
    "How long a connection to another Meridian cluster may be silent before it is pinged, from 1s to 1m. It is reopened if it then stays silent for twice as long. Raise it for a proxy that limits pings, for round trips of over a second, or for a link that needs seconds to carry one request. Read when the host starts.",
);

/// Returns the interval of pings between Meridian clusters.
pub fn ping_interval(settings: &Settings) -> Duration {
    settings
        .get(&PING_INTERVAL)
        .clamp(Duration::from_secs(1), Duration::from_secs(60))
}

/// Header with the cluster id (UUID) of the client's store.
pub const CLIENT_STORE: &str = "meridian-client-cluster-uuid";

/// Whether histories go to and from a cluster.
pub fn may_replicate(cluster: &ClusterInfo, settings: &Settings) -> bool {
    cluster.connection_enabled && (cluster.replication_enabled || !settings.get(&SEPARATE_FLAG))
}

/// How long a call to another cluster may take, streams apart.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// Clients of other clusters. Cheap to clone.
#[derive(Clone)]
pub struct Remotes {
    clusters: Clusters,
    channels: Arc<dyn Fn(&str) -> Channels + Send + Sync>,
    contacts: Option<Contacts>,
    token: ClusterToken,
    tallies: Option<Tallies>,
    traffic: Traffic,
}

impl Remotes {
    /// Over the directory and one pool for all remote clusters.
    pub fn new(clusters: Clusters, channels: Channels) -> Self {
        Self::by_address(clusters, move |_| channels.clone())
    }

    /// Over the directory and a pool chosen by the remote's address, where trust differs between clusters.
    pub(crate) fn by_address(
        clusters: Clusters,
        channels: impl Fn(&str) -> Channels + Send + Sync + 'static,
    ) -> Self {
        Self {
            clusters,
            channels: Arc::new(channels),
            contacts: None,
            token: ClusterToken::default(),
            tallies: None,
            traffic: Traffic::Control,
        }
    }

    /// The same on a connection for large or numerous calls, which must not delay control calls.
    #[must_use]
    pub fn for_bulk(self) -> Self {
        let traffic = Traffic::Bulk;
        Self { traffic, ..self }
    }

    /// The same, storing when each cluster last responded.
    #[must_use]
    pub fn with_contacts(self, contacts: Contacts) -> Self {
        let contacts = Some(contacts);
        Self { contacts, ..self }
    }

    /// The times of last contact, if they are stored.
    pub fn contacts(&self) -> Option<&Contacts> {
        self.contacts.as_ref()
    }

    /// The same, showing a token.
    #[must_use]
    pub fn with_token(self, token: ClusterToken) -> Self {
        Self { token, ..self }
    }

    /// The same, keeping tallies in a store, by which clusters that run on an old copy of theirs are refused.
    #[must_use]
    pub fn with_tallies(self, store: Arc<dyn QueueStore>) -> Self {
        let tallies = Some(Tallies::new(store));
        Self { tallies, ..self }
    }

    pub(crate) fn tallies(&self) -> Option<&Tallies> {
        self.tallies.as_ref()
    }

    /// The headers that show this cluster's token.
    pub fn token(&self) -> Result<MetadataMap, Status> {
        self.token.headers()
    }

    /// The directory.
    pub fn clusters(&self) -> &Clusters {
        &self.clusters
    }

    /// The admin service of a cluster.
    pub fn admin(&self, cluster: &ClusterName) -> Result<AdminServiceClient, Status> {
        Ok(AdminServiceClient::new(self.channel_to(cluster)?)
            .peer(&self.label(cluster))
            .metadata(self.token()?)
            .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX))
    }

    /// The extension service of a cluster; one of Temporal Server answers UNIMPLEMENTED.
    pub fn extension(
        &self,
        cluster: &ClusterName,
    ) -> Result<ReplicationExtensionServiceClient, Status> {
        Ok(
            ReplicationExtensionServiceClient::new(self.channel_to(cluster)?)
                .peer(&self.label(cluster))
                .metadata(self.token()?)
                .max_decoding_message_size(INTERNAL_MESSAGE_BYTES_MAX),
        )
    }

    /// Asks whether a cluster is a Temporal Server, which lacks this server's own service. One that does not answer counts as none.
    pub async fn is_temporal(&self, cluster: &ClusterName, shared: &NamespaceId) -> bool {
        let Ok(mut client) = self.extension(cluster) else {
            return false;
        };
        let asked = client
            .compare_runs(request(CompareRunsRequest {
                namespace_id: shared.to_string(),
                ..Default::default()
            }))
            .await;
        asked.is_err_and(|status| status.code() == tonic::Code::Unimplemented)
    }

    /// Asks whether a cluster may lack runs from before it had a namespace. One that keeps no such mark does not say so.
    pub async fn is_partial(
        &self,
        cluster: &ClusterName,
        id: &NamespaceId,
    ) -> Result<bool, Status> {
        let question = request(CompareRunsRequest {
            namespace_id: id.to_string(),
            ..Default::default()
        });
        match self.extension(cluster)?.compare_runs(question).await {
            Ok(answer) => Ok(answer.into_inner().is_partial),
            Err(status) if status.code() == tonic::Code::Unimplemented => Ok(false),
            Err(status) => Err(status),
        }
    }

    /// The public API of a cluster.
    pub fn workflows(&self, cluster: &ClusterName) -> Result<WorkflowServiceClient, Status> {
        Ok(WorkflowServiceClient::new(self.channel_to(cluster)?)
            .peer(&self.label(cluster))
            .metadata(self.token()?))
    }

    /// The name and address of a cluster, for error messages.
    pub fn label(&self, cluster: &ClusterName) -> String {
        match self.clusters.get(cluster) {
            Some(known) => format!("cluster {cluster} at {}", known.address),
            None => format!("cluster {cluster}"),
        }
    }

    /// A connection to a cluster's frontend, for calls that say themselves who makes them.
    pub fn channel_to(&self, cluster: &ClusterName) -> Result<Channel, Status> {
        Ok(self.lease(cluster, self.traffic)?.channel())
    }

    /// A place on a connection to a cluster's frontend.
    pub fn lease(&self, cluster: &ClusterName, traffic: Traffic) -> Result<Lease, Status> {
        let known = self.clusters.get(cluster).filter(|c| c.connection_enabled);
        let known = known.ok_or_else(|| {
            Status::unavailable(format!(
                "cluster {cluster} is unknown or its connection is disabled; check \
                 `meridian cluster list`"
            ))
        })?;
        let channels = (self.channels)(&known.address).for_peer(known.release.as_ref());
        channels.lease(known.address.as_str(), traffic)
    }
}

/// A request as servers make them of each other: with the client version headers that a Temporal Server
/// checks, and a deadline.
pub fn request<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(CALL_TIMEOUT);
    add_version_headers(&mut request);
    request
}

/// Tells with a request the cluster id of this cluster's store, with which what it acknowledges is kept.
pub fn add_store<T>(request: &mut Request<T>, clusters: &Clusters) {
    // An id that is no header value is told by nobody; the peer then asks for it.
    if let Ok(id) = AsciiMetadataValue::try_from(clusters.current().cluster_id.as_str()) {
        request.metadata_mut().insert(CLIENT_STORE, id);
    }
}

/// The version headers alone, for streams.
pub fn add_version_headers<T>(request: &mut Request<T>) {
    let headers = request.metadata_mut();
    headers.insert(
        "client-name",
        AsciiMetadataValue::from_static("temporal-server"),
    );
    headers.insert("client-version", AsciiMetadataValue::from_static("1.30.0"));
    headers.insert(
        "supported-server-versions",
        AsciiMetadataValue::from_static(">=1.0.0 <2.0.0"),
    );
}
