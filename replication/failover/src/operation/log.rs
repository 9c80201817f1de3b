//! Keeps the record of a running operation current, and copies the finished record to the
//! namespace's other clusters. A finished record never changes, so copies need no merge.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cluster_audit::Actor;
use cluster_runtime::{Env, TaskKind, Tasks, retry};
use futures::FutureExt;
use namespaces::{Namespace, Registry};
use parking_lot::Mutex;
use proto_failover::meridian::failover::v1::{
    CopyOperationRequest, LossWindow, Operation, OperationKind, Outcome, StartOperationRequest,
};
use proto_ids::{ClusterName, Timestamp};
use proto_messages::{temporal::api::workflowservice::v1::UpdateNamespaceResponse, time};
use replication_peer::{
    dlq::ReplicationDlq,
    remotes::{self, Remotes},
    tally::is_passing,
};
use schema_store::{StoreError, record::RecordStore};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};
use tonic::Status;

use super::{
    conclusion::Conclusion,
    journal::Journal,
    store::{OperationStore, new_id},
};
use crate::{error::FailoverError, ledger::coverage::CoverageStore, peer, watermark};

/// How often the record of a running operation is stored. This also shows that it still runs.
const SAVE_INTERVAL: Duration = Duration::from_millis(500);
const BEGIN_TIMEOUT: Duration = Duration::from_secs(1);
const LONG_POLL: Duration = Duration::from_secs(5);
const COPY_TIMEOUT: Duration = Duration::from_secs(10);
const COPY_RETRY: retry::Policy = retry::Policy {
    within: Some(Duration::from_secs(86_400)),
    ..retry::Policy::exponential(Duration::from_secs(1), Duration::from_secs(30))
};

/// The failover operations of this cluster. Cheap to clone.
#[derive(Clone)]
pub struct OperationLog {
    pub(crate) store: OperationStore,
    pub(crate) coverage: CoverageStore,
    /// The operations that this process coordinates, by id.
    running: Arc<Mutex<BTreeMap<String, watch::Receiver<Operation>>>>,
    dead_letters: ReplicationDlq,
    registry: Registry,
    remotes: Remotes,
    env: Env,
    tasks: Tasks,
}

impl OperationLog {
    /// Keeps the operations in `store`.
    pub fn new(
        store: Arc<dyn RecordStore>,
        dead_letters: ReplicationDlq,
        registry: Registry,
        remotes: Remotes,
        env: Env,
        tasks: Tasks,
    ) -> Self {
        Self {
            coverage: CoverageStore::new(store.clone(), env.clock.clone()),
            dead_letters,
            registry,
            store: OperationStore::new(store, env.clock.clone()),
            running: Arc::default(),
            remotes,
            env,
            tasks,
        }
    }

    /// Runs an `UpdateNamespace` call that names `target` as the active cluster, and records it if
    /// it is a failover.
    pub async fn record_update(
        &self,
        actor: &Actor,
        before: &Namespace,
        target: &str,
        update: impl Future<Output = Result<UpdateNamespaceResponse, Status>>,
    ) -> Result<UpdateNamespaceResponse, Status> {
        let request = StartOperationRequest {
            namespace: before.name.to_string(),
            target_cluster: target.to_owned(),
            kind: OperationKind::NamespaceUpdate.into(),
            reason: actor.why.clone(),
            ..Default::default()
        };
        let journal = self.journal(actor, before, request);
        // Tools that reconcile a namespace name its active cluster in every call.
        let is_failover = before.is_global
            && before.lives_in(&target.into())
            && (before.active_cluster.as_str() != target || before.is_held_since_restore());
        if is_failover {
            self.begin(&journal).await;
        }
        let result = update.await;
        match result.as_ref().map(|response| response.failover_version) {
            Ok(version) if before.is_global && version != before.failover_version.get() => {
                journal.changed_active(target, version);
                let conclusion = if self.remotes.clusters().current_name().as_str() == target {
                    Conclusion::done()
                } else {
                    let detail =
                        format!("UpdateNamespace does not wait for {target} to confirm the change");
                    Conclusion::new(Outcome::Open, detail)
                };
                self.finish(&journal, &before.clusters, conclusion).await;
            }
            _ if !is_failover => {}
            // The write may have committed.
            Err(error) if is_passing(error) => {
                let conclusion = Conclusion::new(Outcome::Interrupted, error.message().to_owned());
                self.save(&journal.finished(conclusion)).await;
            }
            _ => self.discard(&journal).await,
        }
        result
    }

    /// Stores an operation before it changes anything. The move continues if that fails or hangs,
    /// because it may be ending an outage.
    pub(crate) async fn begin(&self, journal: &Journal) {
        let operation = journal.snapshot();
        // An insert that arrives late does not overwrite the final record.
        let inserted = timeout(BEGIN_TIMEOUT, self.store.insert(&operation)).await;
        if !matches!(inserted, Ok(Ok(_))) {
            tracing::warn!(
                operation = operation.id,
                "cannot store the failover operation"
            );
        }
    }

    /// Deletes an operation that has changed nothing, and whose id no caller has received.
    pub(crate) async fn discard(&self, journal: &Journal) {
        // After a failure, the record remains and is reported as interrupted.
        let _ = self.store.delete(&journal.snapshot()).await;
    }

    /// Records a move that was refused before an operation began. `dry_run` has the checks.
    pub(crate) async fn record_refusal(
        &self,
        actor: &Actor,
        namespace: &Namespace,
        request: StartOperationRequest,
        dry_run: Option<Operation>,
        cause: String,
    ) {
        let journal = self.journal(actor, namespace, request);
        let mut outcome = Outcome::Refused;
        if let Some(dry_run) = dry_run {
            if dry_run.outcome() == Outcome::LossUnknown {
                outcome = Outcome::LossUnknown;
            }
            journal.edit(|operation| operation.preflight = dry_run.preflight);
        }
        self.finish(
            &journal,
            &namespace.clusters,
            Conclusion::new(outcome, cause),
        )
        .await;
    }

    /// Creates an operation in memory.
    pub(crate) fn journal(
        &self,
        actor: &Actor,
        namespace: &Namespace,
        request: StartOperationRequest,
    ) -> Journal {
        let now = Timestamp::from_nanos(self.env.clock.now_nanos());
        let operation = Operation {
            id: new_id(now, self.env.random.number()),
            namespace_id: namespace.id.to_string(),
            request: Some(request),
            coordinator: self.remotes.clusters().current_name().to_string(),
            actor: actor.who.clone(),
            source_cluster: namespace.active_cluster.to_string(),
            source_version: namespace.failover_version.get(),
            outcome: Outcome::Running.into(),
            start_time: Some(time::to_proto(now)),
            ..Default::default()
        };
        Journal::new(operation, self.env.clock.clone())
    }

    /// Runs `work` to its end, even if the caller disconnects, and stores its journal.
    pub(crate) fn spawn(
        &self,
        journal: Journal,
        clusters: Vec<ClusterName>,
        work: impl Future<Output = Conclusion> + Send + 'static,
    ) {
        let (log, id) = (self.clone(), journal.snapshot().id);
        self.running
            .lock()
            .insert(id.clone(), journal.operation.subscribe());
        self.tasks.spawn(TaskKind::Request, "failover", async move {
            let (running, mut ended) = watch::channel(());
            // A write is never cancelled, so that none is in flight during the final write.
            let save = async {
                while timeout(SAVE_INTERVAL, ended.changed()).await.is_err() {
                    log.save(&journal.snapshot()).await;
                }
            };
            let (conclusion, ()) = tokio::join!(work.inspect(|_| drop(running)), save);
            log.finish(&journal, &clusters, conclusion).await;
            log.running.lock().remove(&id);
        });
    }

    /// Returns an operation. With `known_steps`, waits a few seconds for another step or the end.
    pub(crate) async fn get(
        &self,
        namespace_id: &str,
        id: &str,
        known_steps: Option<usize>,
    ) -> Result<Operation, FailoverError> {
        let is_new = |operation: &Operation| {
            operation.outcome() != Outcome::Running
                || known_steps.is_none_or(|known| known < operation.steps.len())
        };
        let deadline = Instant::now() + LONG_POLL;
        let running = self.running.lock().get(id).cloned();
        if let Some(mut running) = running.filter(|r| r.borrow().namespace_id == namespace_id) {
            let is_abandoned = matches!(
                timeout(LONG_POLL, running.wait_for(is_new)).await,
                Ok(Err(_))
            );
            if !is_abandoned {
                return Ok(running.borrow().clone());
            }
        }
        loop {
            let stored = self.store.get(namespace_id, id).await?;
            if is_new(&stored) || deadline <= Instant::now() {
                return Ok(stored);
            }
            sleep(SAVE_INTERVAL / 2).await;
        }
    }

    async fn finish(&self, journal: &Journal, clusters: &[ClusterName], conclusion: Conclusion) {
        let operation = journal.finished(conclusion);
        self.save(&operation).await;
        self.copy_to(clusters, &operation);
        journal.edit(|published| *published = operation);
    }

    /// Copies a finished operation to those of the clusters that can store it, in the background.
    pub(super) fn copy_to(&self, clusters: &[ClusterName], operation: &Operation) {
        for remote in self.remotes.clusters().remotes() {
            if clusters.contains(&remote.name) && peer::has_service(remote.release.as_ref()) {
                let copy = copy(self.remotes.clone(), remote.name.clone(), operation.clone());
                self.tasks
                    .spawn(TaskKind::Background, "failover-copy", copy);
            }
        }
    }

    /// Starts the ledger of an operation, if it was a forced failover to this cluster.
    pub(crate) async fn track(&self, operation: &Operation) -> Result<(), StoreError> {
        let window = self.window_at(operation);
        let namespace = self.registry.by_id(&operation.namespace_id.as_str().into());
        self.coverage
            .track(
                self.remotes.clusters(),
                namespace.as_deref(),
                operation,
                window,
            )
            .await
    }

    /// Derives the window of a failover afterwards, by the rules of a forecast.
    async fn window_at(&self, operation: &Operation) -> Option<LossWindow> {
        let (clusters, id) = (self.remotes.clusters(), operation.namespace_id.as_str());
        let namespace = self.registry.by_id(&id.into())?;
        let dead_letters = self.dead_letters.count().await.ok()??;
        let has_gap = namespace.is_partial()
            || clusters.current().recovery([&*namespace]).is_some()
            || dead_letters
                .iter()
                .any(|queue| [id, ""].contains(&queue.namespace_id.as_str()));
        let source = ClusterName::new(&operation.source_cluster);
        let stored = self
            .coverage
            .watermarks
            .read(clusters, &source)
            .await
            .ok()??;
        let at = time::from_proto(&operation.start_time?);
        watermark::window(&stored, id, operation.source_version, at).filter(|_| !has_gap)
    }

    /// A failed write must not stop a failover.
    async fn save(&self, operation: &Operation) {
        let saved = async {
            self.track(operation).await?;
            self.store.update(operation).await
        };
        if let Err(error) = saved.await {
            tracing::warn!(operation = operation.id, %error, "cannot store the failover operation");
        }
    }
}

async fn copy(remotes: Remotes, cluster: ClusterName, operation: Operation) {
    let attempt = || async {
        let operation = Some(operation.clone());
        let request = remotes::request(CopyOperationRequest { operation });
        let mut client = peer::client(&remotes, &cluster)?;
        peer::within(COPY_TIMEOUT, &cluster, client.copy_operation(request)).await
    };
    if let Err(error) = retry::retry(&COPY_RETRY, is_passing, attempt).await {
        tracing::info!(operation = operation.id, remote_cluster = %cluster, %error, "cannot copy the failover operation");
    }
}
