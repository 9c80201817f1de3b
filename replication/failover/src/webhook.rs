//! Announces each failover to a web server, at least once.
//!
//! The cluster that became active sends the request, because the other may be down. The job reads
//! the namespace's failover history, which commits with the failover, so no crash loses an
//! announcement. It stores the last version that it delivered.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_jobs::{Job, Jobs, Next, Run, changed};
use cluster_rpc::web::{WebClient, WebError};
use cluster_runtime::{Settings, SharedClock};
use futures::{StreamExt, future::join_all, stream};
use namespaces::{Clusters, Namespace, Registry};
use proto_ids::{FailoverVersion, NamespaceId, Timestamp};
use proto_messages::time;
use ring::hmac;
use schema_store::{StoreError, record::RecordStore};
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

use crate::{
    records::{Records, hex},
    settings::{WEBHOOK_SECRET_FILE, WEBHOOK_URL},
};

pub(crate) mod decisions;

/// Older failovers are not announced. This ends the retries, and limits what a new URL receives.
const AGE_MAX: Duration = Duration::from_secs(3_600);
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
const CONCURRENCY: usize = 32;
const RING_KEY: &str = "failover-webhook";

/// The background job that sends the webhook.
#[derive(Clone)]
pub struct Webhook {
    /// Stores what was delivered.
    pub records: Arc<dyn RecordStore>,
    /// The namespaces.
    pub registry: Registry,
    /// The cluster directory.
    pub clusters: Clusters,
    /// Sends the requests.
    pub web: WebClient,
    /// The URL and the secret's file.
    pub settings: Settings,
    /// The wall clock.
    pub clock: SharedClock,
}

#[derive(Debug, thiserror::Error)]
enum DeliveryError {
    #[error("cannot read worker.failoverWebhookSecretFile: {0}")]
    Secret(#[from] std::io::Error),
    #[error("the file in worker.failoverWebhookSecretFile is empty")]
    EmptySecret,
    #[error("worker.failoverWebhookUrl is not an http or https URL")]
    Url,
    #[error("{0}")]
    Call(WebError),
    #[error("the receiver returned {0}")]
    Rejected(http::StatusCode),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// The state of one namespace's announcements.
#[derive(Clone, Copy, Default)]
struct Delivery {
    delivered_version: i64,
    backoff: Duration,
    retry_at: Option<Instant>,
}

struct Announcer {
    webhook: Webhook,
    changes: watch::Receiver<u64>,
    /// Each namespace backs off separately, because it can have its own receiver.
    deliveries: BTreeMap<NamespaceId, Delivery>,
    decisions: Delivery,
}

impl Delivery {
    fn is_due(&self) -> bool {
        self.retry_at.is_none_or(|at| at <= Instant::now())
    }

    fn back_off(&mut self) {
        self.backoff = (self.backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        self.retry_at = Some(Instant::now() + self.backoff);
    }
}

impl Job for Announcer {
    const NAME: &'static str = "failover-webhook";
    const RING_KEY: Option<&'static str> = Some(RING_KEY);

    async fn run(&mut self, run: &Run) -> Next {
        let mut rounds = Vec::new();
        for namespace in self.webhook.namespaces() {
            let delivery = self.deliveries.get(&namespace.id).copied();
            rounds.push(
                self.webhook
                    .advance(namespace, delivery.unwrap_or_default(), run),
            );
        }
        self.deliveries = stream::iter(rounds)
            .buffer_unordered(CONCURRENCY)
            .collect()
            .await;
        // A slow receiver may have taken so long that another host has the job by now.
        if self.decisions.is_due() && run.owns(RING_KEY) {
            match self.webhook.deliver_decisions().await {
                Ok(()) => self.decisions = Delivery::default(),
                Err(error) => {
                    tracing::warn!(%error, "cannot deliver the failover webhook; retrying");
                    run.failed(error);
                    self.decisions.back_off();
                }
            }
        } else {
            run.skipped();
        }
        // Without a change, the next run performs the retries.
        Next::WhenWokenOrAfter(BACKOFF_MIN)
    }

    async fn woken(&mut self) {
        changed(&mut self.changes).await;
    }

    fn not_elected(&mut self) {
        self.deliveries.clear();
        self.decisions = Delivery::default();
    }
}

impl Webhook {
    /// Starts the job.
    pub fn start(self, jobs: &Jobs) {
        jobs.spawn(move || Announcer {
            webhook: self.clone(),
            changes: self.registry.watch(),
            deliveries: BTreeMap::new(),
            decisions: Delivery::default(),
        });
    }

    /// Delivers one page of the outbox, and returns the first error.
    async fn deliver_decisions(&self) -> Result<(), DeliveryError> {
        let synchronous = self.registry.synchronous();
        if synchronous.values().all(|n| self.url(n).is_empty()) {
            return Ok(());
        }
        let outbox = &decisions::outbox(self.records.clone());
        let now = Timestamp::from_nanos(self.clock.now_nanos());
        let page = outbox.list("", None, CONCURRENCY).await?;
        let deliveries = page.into_iter().map(|(key, operation)| async move {
            let at = time::from_proto(&operation.start_time.unwrap_or_default());
            let namespace = self.registry.by_id(&operation.namespace_id.as_str().into());
            if let Some(namespace) =
                namespace.filter(|n| now.since(at) < AGE_MAX && !self.url(n).is_empty())
            {
                let body = decisions::body(&operation, namespace.failover_version.get());
                self.post(&namespace, body).await?;
            }
            Ok(outbox.delete(&key).await?)
        });
        join_all(Vec::from_iter(deliveries))
            .await
            .into_iter()
            .collect()
    }

    fn namespaces(&self) -> Vec<Arc<Namespace>> {
        let mut all = self.registry.all();
        all.retain(|n| {
            !n.failover_history.is_empty() && !n.is_deleted() && !self.url(n).is_empty()
        });
        all
    }

    fn url(&self, namespace: &Namespace) -> String {
        self.settings
            .get_for_namespace(&WEBHOOK_URL, namespace.name.as_str())
    }

    /// Delivers the namespace's oldest pending announcement, if one is due.
    async fn advance(
        &self,
        namespace: Arc<Namespace>,
        mut delivery: Delivery,
        run: &Run,
    ) -> (NamespaceId, Delivery) {
        let now = Timestamp::from_nanos(self.clock.now_nanos());
        let pending = namespace
            .failover_history
            .iter()
            .copied()
            .find(|(at, version)| {
                delivery.delivered_version < version.get()
                    && now.since(*at) < AGE_MAX
                    && self.clusters.cluster_of(*version) == self.clusters.current_name()
            });
        if let Some((at, version)) = pending
            && delivery.is_due()
        {
            match self.deliver(&namespace, at, version).await {
                Ok(()) => {
                    delivery = Delivery {
                        delivered_version: version.get(),
                        ..Delivery::default()
                    };
                }
                Err(error) => {
                    tracing::warn!(namespace = %namespace.name, %error, "cannot deliver the failover webhook; retrying");
                    run.failed(error);
                    delivery.back_off();
                }
            }
        } else if pending.is_some() {
            run.skipped();
        }
        (namespace.id.clone(), delivery)
    }

    async fn deliver(
        &self,
        namespace: &Namespace,
        at: Timestamp,
        version: FailoverVersion,
    ) -> Result<(), DeliveryError> {
        let delivered = Records::<i64>::new(self.records.clone(), "failover-webhook");
        if Some(version.get()) <= delivered.get(namespace.id.as_str()).await? {
            return Ok(());
        }
        let body = serde_json::json!({
            "id": format!("{}/{version}", namespace.id),
            "event": "failover",
            "namespace": namespace.name.as_str(),
            "active_cluster": self.clusters.current_name().as_str(),
            "failover_version": version.get(),
            "time": time::to_proto(at).to_string(),
            "superseded": version < namespace.failover_version,
        });
        self.post(namespace, body).await?;
        Ok(delivered.put(namespace.id.as_str(), &version.get()).await?)
    }

    async fn post(
        &self,
        namespace: &Namespace,
        body: serde_json::Value,
    ) -> Result<(), DeliveryError> {
        let request = self.signed_request(namespace, body.to_string()).await?;
        let response = timeout(CALL_TIMEOUT, self.web.call(request)).await;
        let response = response.unwrap_or_else(|_| Err("the request timed out".into()));
        let status = response.map_err(DeliveryError::Call)?.status();
        (status.is_success().then_some(())).ok_or(DeliveryError::Rejected(status))
    }

    async fn signed_request(
        &self,
        namespace: &Namespace,
        body: String,
    ) -> Result<http::Request<Bytes>, DeliveryError> {
        let url: http::Uri = self
            .url(namespace)
            .parse()
            .map_err(|_| DeliveryError::Url)?;
        if !matches!(url.scheme_str(), Some("http" | "https")) {
            return Err(DeliveryError::Url);
        }
        let file = self
            .settings
            .get_for_namespace(&WEBHOOK_SECRET_FILE, namespace.name.as_str());
        let secret = tokio::fs::read(file).await?;
        if secret.trim_ascii().is_empty() {
            return Err(DeliveryError::EmptySecret);
        }
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.trim_ascii());
        let seconds = self.clock.now_nanos() / 1_000_000_000;
        let signature = hmac::sign(&key, format!("{seconds}.{body}").as_bytes());
        http::Request::post(url)
            .header(http::header::CONTENT_TYPE, "application/json")
            .header("meridian-timestamp", seconds)
            .header(
                "meridian-signature",
                format!("sha256={}", hex(signature.as_ref())),
            )
            .body(body.into())
            .map_err(|_| DeliveryError::Url)
    }
}
