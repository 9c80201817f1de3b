//! What the verifiers of one host share.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use cluster_rpc::ReplicationClient;
use cluster_runtime::{CancellationToken, Env, Metrics, Settings, TaskKind, Tasks, task::Task};
use namespaces::{Namespace, Registry};
use parking_lot::Mutex;
use proto_ids::{ClusterName, NamespaceId, Timestamp};
use replication_peer::remotes::Remotes;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard, Semaphore};

use super::meters::Meters;
use crate::{completeness::Check, results::VerificationStore};

/// Concurrent backfills on one host, so that a small namespace does not wait for a large one.
const BACKFILLS_MAX: usize = 4;

/// The dependencies.
#[derive(Clone)]
pub struct ResyncDeps {
    /// Clients of remote clusters, and the directory.
    pub remotes: Remotes,
    /// The shards of this cluster.
    pub shards: ReplicationClient,
    /// The namespaces.
    pub registry: Registry,
    /// Where results are stored.
    pub store: VerificationStore,
    /// The wall clock and ids.
    pub env: Env,
    /// Live settings.
    pub settings: Settings,
    /// Where metrics are registered.
    pub metrics: Metrics,
    /// The group in which the verification runs.
    pub tasks: Tasks,
}

pub(super) struct Context {
    pub deps: ResyncDeps,
    pub meters: Meters,
    pub backfill_slots: Semaphore,
    fill_turns: Mutex<BTreeMap<NamespaceId, Weak<AsyncMutex<()>>>>,
}

/// A background task that is cancelled when this handle is dropped.
pub(super) struct ScopedTask {
    cancel: CancellationToken,
    task: Task<()>,
}

impl Context {
    pub fn new(deps: ResyncDeps) -> Self {
        Self {
            meters: Meters::new(&deps.metrics),
            backfill_slots: Semaphore::new(BACKFILLS_MAX),
            fill_turns: Mutex::default(),
            deps,
        }
    }

    pub fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.deps.env.clock.now_nanos())
    }

    /// Waits until no other partial cluster is being filled with this namespace.
    ///
    /// A resent run goes to every cluster. Two backfills at once would each send all runs to both.
    pub async fn turn_to_fill(&self, id: &NamespaceId) -> OwnedMutexGuard<()> {
        let turn = {
            let mut turns = self.fill_turns.lock();
            turns.retain(|_, turn| 0 < turn.strong_count());
            let turn = turns.get(id).and_then(Weak::upgrade).unwrap_or_default();
            turns.insert(id.clone(), Arc::downgrade(&turn));
            turn
        };
        turn.lock_owned().await
    }

    /// Prepares a comparison of the namespace with `cluster`.
    pub fn check(&self, namespace: &Namespace, cluster: &ClusterName) -> Check {
        let deps = &self.deps;
        let (shards, remotes) = (deps.shards.clone(), deps.remotes.clone());
        Check::new(
            shards,
            remotes,
            namespace,
            cluster.clone(),
            &deps.env.random,
        )
    }

    pub fn spawn(
        &self,
        name: String,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> ScopedTask {
        let cancel = CancellationToken::new();
        let token = cancel.clone();
        let task = self
            .deps
            .tasks
            .spawn(TaskKind::Background, name, async move {
                tokio::select! {
                    biased;
                    () = token.cancelled() => {}
                    () = work => {}
                }
            });
        ScopedTask { cancel, task }
    }
}

impl ScopedTask {
    pub fn is_finished(&self) -> bool {
        self.task.is_finished()
    }
}

impl Drop for ScopedTask {
    fn drop(&mut self) {
        self.cancel.cancel();
    }
}
