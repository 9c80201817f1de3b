//! Calls that tasks make to Nexus handlers and to the targets of callbacks: to a web server outside, or to a namespace, wherever
//! that is active.

mod targets;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_nexus::refusal;
use cluster_rpc::{
    Channels, ClusterToken, Traffic,
    nexus::{NexusCall, Remote},
    status,
    web::{self, WebClient},
};
use cluster_runtime::{Key, Metrics, Settings, SharedClock};
use namespaces::{Clusters, Namespace, Registry};
use prometheus::IntCounterVec;
use proto_ids::mutant::{self, Mutant};
use proto_messages::{meridian::nexus::v1::NexusAnswer, temporal::api::failure::v1::Failure};
use tokio::time::{Instant, sleep};
use tonic::{Code, Request, Status, metadata::MetadataValue};

use self::targets::Targets;

/// How long a call continues after its namespace has moved. A running cluster usually responds by then.
const MOVE_GRACE: Duration = Duration::from_millis(500);
const OUTAGE_BACKOFF: Duration = Duration::from_millis(500);

/// What [`Outbound`] is made of.
pub struct OutboundDeps {
    /// The way to web servers.
    pub web: WebClient,
    /// The cluster directory.
    pub clusters: Clusters,
    /// The namespaces.
    pub registry: Registry,
    /// The ways to other clusters.
    pub channels: Channels,
    /// What this cluster shows there.
    pub token: ClusterToken,
    /// The time.
    pub clock: SharedClock,
    /// Live settings.
    pub settings: Settings,
    /// Where metrics are registered.
    pub metrics: Metrics,
}

/// Shared by the calls of a host. Cheap to clone.
#[derive(Clone)]
pub struct Outbound {
    web: WebClient,
    pub(super) clusters: Clusters,
    registry: Registry,
    channels: Channels,
    token: ClusterToken,
    pub(super) clock: SharedClock,
    pub(super) settings: Settings,
    pub(super) targets: Targets,
    /// Calls to handlers.
    pub(super) requests: IntCounterVec,
}

impl Outbound {
    /// No call was made yet.
    pub fn new(deps: OutboundDeps) -> Self {
        Self {
            web: deps.web,
            clusters: deps.clusters,
            registry: deps.registry,
            channels: deps.channels,
            token: deps.token,
            clock: deps.clock,
            settings: deps.settings,
            targets: Targets::default(),
            requests: crate::metrics::outbound_requests(&deps.metrics),
        }
    }

    /// Calls a web server. The error is why there is no answer.
    pub(super) async fn call_outside(
        &self,
        request: Result<http::Request<Bytes>, http::Error>,
        within: Duration,
    ) -> Result<http::Response<Bytes>, Box<Failure>> {
        let request = request.map_err(|error| {
            refusal::final_call_error(format!("the request cannot be sent: {error}"))
        })?;
        Err(Box::new(
            match tokio::time::timeout(within, self.web.call(request)).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) if web::is_too_large(&error) => {
                    refusal::final_call_error("http: response body too large")
                }
                Ok(Err(error)) => refusal::call_error(error.to_string()),
                Err(_) => refusal::call_error(format!("no answer within {within:?}")),
            },
        ))
    }

    /// Makes a call on a namespace: by `here` if that is active in this cluster, and otherwise as `there` in the one where it is.
    ///
    /// The call follows the namespace when that moves. Its receiver recognizes it by its request id.
    pub(super) async fn call_namespace<C: NexusCall, F>(
        &self,
        mut namespace: Arc<Namespace>,
        within: Duration,
        here: impl Fn() -> F,
        there: impl Fn() -> C,
    ) -> NexusAnswer
    where
        F: Future<Output = Result<NexusAnswer, Status>>,
    {
        let call = async {
            loop {
                let attempt = async {
                    if namespace.is_active_in(&self.clusters.current_name()) {
                        return here().await;
                    }
                    Box::pin(self.call_until_up(&namespace, &there, within)).await
                };
                let moved = async {
                    self.registry.until_moved(&namespace).await;
                    sleep(MOVE_GRACE).await;
                };
                tokio::select! {
                    biased;
                    result = attempt => return result,
                    () = moved, if !mutant::is(Mutant::NexusCallStays) => {}
                }
                namespace = self.registry.by_id(&namespace.id).unwrap_or(namespace);
            }
        };
        match tokio::time::timeout(within, call).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(refused)) => refusal::answer(refusal::of_status(&refused)),
            Err(_) => refusal::answer(refusal::call_error("request timed out")),
        }
    }

    /// Outlasts the outage of a cluster whose standby will take over. As failed attempts, those
    /// seconds would lengthen the backoff, which does not end with the takeover.
    async fn call_until_up<C: NexusCall>(
        &self,
        namespace: &Namespace,
        call: impl Fn() -> C,
        within: Duration,
    ) -> Result<NexusAnswer, Status> {
        let last_attempt = Instant::now() + within.saturating_sub(2 * OUTAGE_BACKOFF);
        loop {
            match self.call_active(namespace, call(), within).await {
                Err(error)
                    if error.code() == Code::Unavailable
                        && namespace.automatic_policy().is_some()
                        && Instant::now() < last_attempt =>
                {
                    sleep(OUTAGE_BACKOFF).await;
                }
                result => return result,
            }
        }
    }

    async fn call_active(
        &self,
        namespace: &Namespace,
        call: impl NexusCall,
        within: Duration,
    ) -> Result<NexusAnswer, Status> {
        let name = &namespace.active_cluster;
        let cluster = self
            .clusters
            .get(name)
            .filter(|cluster| cluster.connection_enabled);
        let cluster = cluster.ok_or_else(|| {
            status::unavailable(format!(
                "cluster {name} is not connected to this cluster; check `meridian cluster list`"
            ))
        })?;
        let remote = Remote {
            lease: self
                .channels
                .for_peer(cluster.release.as_ref())
                .lease(cluster.address.as_str(), Traffic::Forwarded)
                .map_err(|refused| status::unavailable(refused.message()))?,
            http_address: cluster.http_address.clone(),
            channels: self.channels.clone(),
        };
        let mut request = Request::new(());
        request.set_timeout(within);
        // The call is this cluster's own, and is repeated from here if the namespace has moved on.
        request
            .metadata_mut()
            .insert("xdc-redirection", MetadataValue::from_static("false"));
        remote
            .call(call, request.into_parts().0, self.token.headers()?)
            .await
            .map_err(|error| status::name_peer(error, &format!("cluster {name}")))
    }

    /// The pause after an attempt that so many failed ones came before: it doubles, from one setting up to the other.
    pub(super) fn pause(
        &self,
        (first, most): (&'static Key<Duration>, &'static Key<Duration>),
        before: i32,
    ) -> Duration {
        let doubled = 1_u32.checked_shl(before.unsigned_abs()).unwrap_or(u32::MAX);
        self.settings
            .get(first)
            .saturating_mul(doubled)
            .min(self.settings.get(most))
    }
}

/// A request within the cluster that has this much time.
pub(super) fn timed<T>(message: T, within: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(within);
    request
}
