//! The engine behind all RPCs of the service: the shards, the other services, and the one way to change a run.

use std::{borrow::Cow, ops::Deref, sync::Arc, time::Duration};

use proto_ids::{
    FormatLevel, NamespaceId, RunKey, Timestamp,
    mutant::{self, Mutant},
};
use proto_messages::{meridian::history::v1::GatewayAttempt, temporal::api::common::v1::Principal};
use tonic::{Status, metadata::MetadataMap};

use cluster_core::{
    CacheEpoch, DecisionContext, MutableState, Refusal, Request, Rewind, Transition,
};
use cluster_rpc::{HistoryClient, MatchingClient, origin, status as statuses};
use cluster_runtime::{
    Metrics, Overload, Settings, SharedClock, Tasks,
    overload::{Class, InFlight},
};
use cluster_shard::{CommitProbe, DedupId, PossibleDuplicate, Shard, Shards, Updated};
use namespaces::{Clusters, Namespace, Registry};

use crate::{
    attempts::AttemptMeters,
    change,
    completion_pages::CompletionPages,
    deliveries::Deliveries,
    error::{self, HistoryError},
    expected_updates::ExpectedUpdates,
    message_waiters::MessageWaiters,
    metrics::Meters,
    query_registry::QueryRegistry,
    repeats, settings,
};

/// The dependencies of the service.
#[derive(Clone)]
pub struct HistoryDeps {
    /// The shards of this process.
    pub shards: Shards,
    /// The namespaces.
    pub registry: Registry,
    /// The cluster directory.
    pub clusters: Clusters,
    /// The matching service, wherever it is.
    pub matching: MatchingClient,
    /// The history service of other shards.
    pub history: HistoryClient,
    /// The time.
    pub clock: SharedClock,
    /// Refuses new work when this process has more to do than it can; absent where a frontend of the same
    /// process has asked it already.
    pub overload: Option<Overload>,
    /// Live settings.
    pub settings: Settings,
    /// Where metrics are registered.
    pub metrics: Metrics,
    /// The group of this service's tasks.
    pub tasks: Tasks,
}

/// The service's inside, as one call uses it.
#[derive(Clone)]
pub struct Engine {
    shared: Arc<Shared>,
    /// The caller that the call's events record.
    principal: Option<Arc<Principal>>,
}

/// The state that all calls share.
pub struct Shared {
    /// Its dependencies.
    pub deps: HistoryDeps,
    /// Queries that wait for a workflow task.
    pub queries: QueryRegistry,
    /// Callers that wait for a worker's answer to a message.
    pub message_waiters: MessageWaiters,
    /// Updates that SDKs are about to send again.
    pub expected_updates: ExpectedUpdates,
    /// Completions of workflow tasks that wait for their last page.
    pub completion_pages: CompletionPages,
    /// Started tasks whose responses wait for a standby.
    pub deliveries: Deliveries,
    /// Shows that this host can commit.
    pub probe: Arc<CommitProbe>,
    /// Metrics.
    pub meters: Meters,
    /// Metrics of activities.
    pub attempts: AttemptMeters,
}

impl Deref for Engine {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl Engine {
    /// An engine over these.
    pub fn new(deps: HistoryDeps) -> Self {
        let shared = Arc::new(Shared {
            meters: Meters::new(&deps.metrics),
            attempts: AttemptMeters::new(&deps.metrics),
            queries: QueryRegistry::default(),
            message_waiters: MessageWaiters::default(),
            expected_updates: ExpectedUpdates::default(),
            completion_pages: CompletionPages::default(),
            deliveries: Deliveries::new(deps.registry.clone(), deps.tasks.clone()),
            probe: CommitProbe::start(deps.shards.clone()),
            deps,
        });
        Self {
            shared,
            principal: None,
        }
    }

    /// Returns the engine for a call with these headers.
    pub fn for_call(&self, headers: &MetadataMap) -> Cow<'_, Self> {
        match origin::principal_in(headers) {
            None => Cow::Borrowed(self),
            Some(principal) => Cow::Owned(Self {
                shared: self.shared.clone(),
                principal: Some(Arc::new(principal)),
            }),
        }
    }

    /// The moment.
    pub fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.deps.clock.now_nanos())
    }

    /// The shard of a workflow, acquired when it is ours and not yet held.
    pub async fn shard_of(&self, key: &RunKey) -> Result<Shard, Status> {
        let shard = self
            .deps
            .shards
            .for_workflow(&key.namespace_id, &key.workflow_id)
            .await;
        let shard = shard.map_err(|e| error::status(HistoryError::Shard(e), key))?;
        Ok(shard.on_behalf_of(self.principal.clone()))
    }

    /// The same for a task that was sent under this range. Who sent it forgets it once it is answered, so the answer must
    /// not come from an earlier owner that has yet to notice its loss: a start is not written at once, a refusal never.
    pub async fn shard_since(&self, key: &RunKey, range_id: i64) -> Result<Shard, Status> {
        let shard = self.shard_of(key).await?;
        if shard.range().get() < range_id {
            let confirmed = shard.confirm().await;
            confirmed.map_err(|e| error::status(HistoryError::Shard(e), key))?;
        }
        Ok(shard)
    }

    /// A namespace; one this host does not know yet is looked up.
    pub async fn namespace(&self, id: &NamespaceId) -> Result<Arc<Namespace>, Status> {
        let found = self.deps.registry.resolve_id(id).await;
        let found = found.map_err(|error| statuses::unavailable(error.to_string()))?;
        found.ok_or_else(|| {
            let error = HistoryError::NoNamespace(id.as_str().to_owned());
            error::status(error, &RunKey::default())
        })
    }

    /// Refuses new work that an overloaded process cannot do. The caller holds the result while the call runs.
    pub fn admit_start(&self, timeout: Option<Duration>) -> Result<Option<InFlight>, Status> {
        let Some(overload) = &self.deps.overload else {
            return Ok(None);
        };
        let admitted = overload.admit(Class::Start, timeout);
        admitted.map(Some).map_err(statuses::overloaded)
    }

    /// Whether this cluster is the active one. Its writes may still be paused.
    pub fn is_active(&self, namespace: &Namespace) -> bool {
        namespace.is_active_in(&self.deps.clusters.current_name())
    }

    /// Returns the run's cache epoch. Call it under the run's lock, so that it is not older than
    /// the namespace under which the run is written.
    pub fn cache_epoch(&self, ms: &MutableState) -> CacheEpoch {
        let namespace = self.deps.registry.by_id(&ms.key.namespace_id);
        let Some(namespace) = namespace.filter(|_| !mutant::is(Mutant::StaleCacheKept)) else {
            return CacheEpoch::INITIAL;
        };
        // A rollback's epoch is its time. It raises the version only of a replicated namespace.
        let time = match namespace.is_replicated() {
            true => Timestamp::ZERO,
            false => Timestamp::from_nanos(self.deps.registry.epoch().get()),
        };
        let version = namespace.rewind_version;
        ms.cache_epoch(Rewind { version, time })
    }

    /// Whether workers must drop a run of this epoch before they get its full history. Matching
    /// hosts below level 5 cannot make them.
    pub fn evicts(&self, epoch: CacheEpoch) -> bool {
        epoch != CacheEpoch::INITIAL && FormatLevel::V5 <= self.deps.clusters.format_level()
    }

    /// Changes one existing run.
    pub async fn update<T: Send + 'static>(
        &self,
        shard: &Shard,
        key: &RunKey,
        decide: impl FnOnce(&mut MutableState, &DecisionContext<'_>) -> Result<(Transition, T), Refusal>
        + Send,
    ) -> Result<Updated<T>, Status> {
        change::update(shard, key, decide)
            .await
            .map_err(|e| error::status(e.into(), key))
    }

    /// Like [`Self::update`], for a write that a gateway may send more than once.
    pub async fn update_once<T: Send + 'static>(
        &self,
        shard: &Shard,
        key: &RunKey,
        attempt: Option<GatewayAttempt>,
        id: DedupId<'_>,
        decide: impl FnOnce(&mut MutableState, &DecisionContext<'_>) -> Result<(Transition, T), Refusal>
        + Send,
    ) -> Result<Updated<T>, Status> {
        let attempts = repeats::of_gateway(attempt, self.now());
        let duplicate = attempts.map(|attempts| PossibleDuplicate { id, attempts });
        change::update_once(shard, key, duplicate, decide)
            .await
            .map_err(|e| error::status(e.into(), key))
    }

    /// Applies a request to one existing run; the answer is the core's reply.
    pub async fn apply_request(
        &self,
        key: &RunKey,
        request: Request,
    ) -> Result<Updated<()>, Status> {
        let shard = self.shard_of(key).await?;
        change::apply_request(&shard, key, request)
            .await
            .map_err(|e| error::status(e.into(), key))
    }

    /// When a call that waits for a change answers without one: by the setting, and a little before the caller's deadline.
    pub fn long_poll_until(&self, key: &RunKey, timeout: Option<Duration>) -> tokio::time::Instant {
        long_poll_deadline(timeout, self.long_poll_limit(key))
    }

    /// How long a call may wait for a change of the run.
    pub fn long_poll_limit(&self, key: &RunKey) -> Duration {
        let namespace = self.deps.registry.by_id(&key.namespace_id);
        let name = namespace.as_ref().map_or("", |it| it.name.as_str());
        (self.deps.settings).get_for_namespace(&settings::LONG_POLL, name)
    }
}

/// Ends a long poll after `most`, and a little before the caller's deadline.
pub fn long_poll_deadline(timeout: Option<Duration>, most: Duration) -> tokio::time::Instant {
    const EARLY: Duration = Duration::from_millis(500);
    deadline(timeout.map(|t| most.min(t.saturating_sub(EARLY))), most)
}

/// How long a call may take: the caller's deadline, else the setting.
pub fn deadline(timeout: Option<Duration>, otherwise: Duration) -> tokio::time::Instant {
    tokio::time::Instant::now() + timeout.unwrap_or(otherwise).min(Duration::from_secs(3_600))
}
