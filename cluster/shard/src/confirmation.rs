//! Withholds the state of a synchronous namespace until its standby has confirmed it.
//!
//! Whatever leaves a workflow's lock becomes an [`Unconfirmed`] value once it is durable, and only
//! the [`ConfirmationGate`] opens that. The gate waits after the lock is released and the commit has
//! ended, so neither waits for the network.

use std::time::Duration;

use cluster_runtime::{CancellationToken, terminal::shell_option};
use cluster_shard_state::{Awaited, reader_name};
use namespaces::Namespace;
use proto_ids::{
    ClusterName, NamespaceId, ShardId, TaskId, WorkflowId,
    mutant::{self, Mutant},
    timeouts::{CONFIRMATION_OVERDUE, CONFIRMATION_STALLS, WithoutStandby},
};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep_until},
};

use crate::{
    error::ShardError,
    host::Host,
    queues::{Queues, Waiter},
};

/// How long a deposed cluster refuses reads. Its frontends may not have learned of the failover yet,
/// and it may have writes that the new active cluster does not have.
const DEPOSED_SILENCE: Duration = Duration::from_secs(10);

/// A value that is durable in this cluster, but that a standby may not have.
#[must_use]
pub(crate) struct Unconfirmed<T>(T);

/// The state that a handle of a shard returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reveals {
    /// In a synchronous namespace, only what the standby has confirmed.
    Confirmed,
    /// Also the scheduling and the start of a workflow task. A takeover that loses them only repeats
    /// the task, because the standby must confirm the task's result.
    WorkflowTask,
    /// Whatever is durable in this cluster.
    Unconfirmed,
}

/// The parts of a shard that decide whether a value may leave it.
pub(crate) struct ConfirmationGate<'a> {
    pub(crate) id: ShardId,
    pub(crate) reveals: Reveals,
    pub(crate) host: &'a Host,
    pub(crate) queues: &'a Queues,
    pub(crate) lost: &'a CancellationToken,
}

impl<T> Unconfirmed<T> {
    pub(crate) fn new(value: T) -> Self {
        Self(value)
    }
}

impl ConfirmationGate<'_> {
    /// Returns a value that was read from a workflow, or decided on it. `began` is the namespace
    /// under which a transaction began; it may have failed over or become synchronous since.
    /// `last_task` is the task that must be confirmed, if that is not the workflow's last one.
    pub(crate) async fn release<T>(
        &self,
        value: Unconfirmed<T>,
        (namespace_id, workflow_id): (&NamespaceId, &WorkflowId),
        began: Option<&Namespace>,
        last_task: Option<TaskId>,
    ) -> Result<T, ShardError> {
        if self.reveals != Reveals::Unconfirmed && !mutant::is(Mutant::AnswerBeforeConfirmation) {
            let now = self.host.deps.registry.synchronous_by_id(namespace_id);
            let began = began.filter(|began| began.confirming_standby().is_some());
            if let Some(namespace) = began.or(now.as_deref()) {
                // A write that fails here takes effect all the same, so it waits for as long as the
                // cluster may need to continue alone. A read is simply repeated.
                let patience = began.map_or(WithoutStandby::Waits, Namespace::without_standby);
                Box::pin(self.await_workflow(namespace, workflow_id, last_task, patience)).await?;
            }
        }
        Ok(value.0)
    }

    /// Returns when the standby last confirmed anything on the workflow's stream.
    pub(crate) fn last_confirmed_at(
        &self,
        namespace: &Namespace,
        workflow_id: &WorkflowId,
    ) -> Option<Instant> {
        let standby = namespace.confirming_standby()?;
        let theirs =
            ShardId::for_workflow(&namespace.id, workflow_id, self.shard_count_of(standby));
        let reader = reader_name(standby.as_str(), theirs);
        let arrived = self.queues.state.lock().confirmations.last_arrival(&reader);
        arrived.map(Instant::from_std)
    }

    /// Whether a confirmation is overdue. Callers then fail, so that unconfirmed writes do not pile up.
    pub(crate) fn is_stalled(&self, namespace: &Namespace) -> bool {
        let standby = namespace.confirming_standby();
        standby.is_some_and(|standby| {
            let (id, version) = (&namespace.id, namespace.failover_version);
            self.reveals != Reveals::Unconfirmed
                && (self.queues.state.lock().confirmations).is_stalled(
                    id,
                    version,
                    standby.as_str(),
                )
        })
    }

    /// Returns the namespaces whose callers wait too long for the standby, perhaps repeatedly.
    pub(crate) fn overdue_namespaces(&self) -> Vec<NamespaceId> {
        let mut ids = Vec::from_iter(self.queues.state.lock().confirmations.overdue().cloned());
        let registry = &self.host.deps.registry;
        ids.retain(|id| (registry.by_id(id)).is_some_and(|namespace| self.is_stalled(&namespace)));
        let waiters = self.queues.waiters.lock();
        let overdue = (waiters.iter()).filter(|waiter| {
            !waiter.release.is_closed()
                && waiter
                    .since
                    .is_some_and(|at| CONFIRMATION_OVERDUE <= at.elapsed())
        });
        ids.extend(overdue.map(|waiter| waiter.awaited.namespace_id.clone()));
        // The probe calls this while the stall lasts, even if a load balancer keeps workers away.
        ids.iter().for_each(|id| self.host.note_stall(id));
        ids
    }

    /// Waits until `standby` has confirmed all of the namespace's tasks that are durable now.
    pub(crate) async fn await_all(
        &self,
        namespace: &Namespace,
        standby: &ClusterName,
    ) -> Result<(), ShardError> {
        let last = TaskId::new(self.queues.state.lock().end().get() - 1);
        let counts = (self.host.options.shard_count, self.shard_count_of(standby));
        for theirs in self.id.mapped(counts.0, counts.1) {
            let awaited = awaited(namespace, standby, theirs, last);
            let deadline = Instant::now() + CONFIRMATION_STALLS;
            if !self
                .wait(namespace, awaited, None, deadline, |_| true)
                .await?
            {
                let text = format!(
                    "{standby} has not confirmed the writes of shard {}",
                    self.id
                );
                return Err(ShardError::Unconfirmed(text));
            }
        }
        Ok(())
    }

    async fn await_workflow(
        &self,
        namespace: &Namespace,
        workflow_id: &WorkflowId,
        last_task: Option<TaskId>,
        patience: WithoutStandby,
    ) -> Result<(), ShardError> {
        if !namespace.is_active_in(&self.host.deps.clusters.current_name()) {
            return match self.host.now() < namespace.deposed_at.plus(DEPOSED_SILENCE) {
                true => Err(failed_over(namespace)),
                false => Ok(()),
            };
        }
        let Some(standby) = namespace.confirming_standby() else {
            return Ok(());
        };
        let theirs =
            ShardId::for_workflow(&namespace.id, workflow_id, self.shard_count_of(standby));
        let awaited = {
            let mut state = self.queues.state.lock();
            let end = state.end();
            let last = last_task.unwrap_or_else(|| {
                (state.confirmations).last_task(&namespace.id, workflow_id, end)
            });
            let awaited = awaited(namespace, standby, theirs, last);
            if state.confirmations.has(&awaited) {
                return Ok(());
            }
            awaited
        };
        if patience == WithoutStandby::Waits && self.is_stalled(namespace) {
            return Err(self.overdue(namespace));
        }
        let began = Instant::now();
        let is_needed = |now: &Namespace| now.confirming_standby() == Some(standby);
        let load = self.host.deps.overload.standby_wait(standby.as_str());
        let wait = |limit| {
            self.wait(
                namespace,
                awaited.clone(),
                Some(began),
                began + limit,
                is_needed,
            )
        };
        let mut is_released = wait(CONFIRMATION_STALLS).await?;
        if !is_released {
            self.queues
                .state
                .lock()
                .confirmations
                .stall(awaited.clone());
            is_released = wait(patience.confirmation()).await?;
        }
        drop(load);
        (self.host.meters.confirmation_seconds).observe(began.elapsed().as_secs_f64());
        if CONFIRMATION_OVERDUE <= began.elapsed() {
            self.host.note_stall(&namespace.id);
        }
        if !is_released {
            return Err(self.overdue(namespace));
        }
        Ok(())
    }

    /// Returns false at the deadline. Returns true without the confirmation if `is_needed` turns
    /// false under the same failover version.
    async fn wait(
        &self,
        namespace: &Namespace,
        awaited: Awaited,
        since: Option<Instant>,
        deadline: Instant,
        is_needed: impl Fn(&Namespace) -> bool,
    ) -> Result<bool, ShardError> {
        let registry = &self.host.deps.registry;
        let (release, mut released) = oneshot::channel();
        {
            let state = self.queues.state.lock();
            if state.confirmations.has(&awaited) {
                return Ok(true);
            }
            let mut waiters = self.queues.waiters.lock();
            // While no confirmation arrives, nothing else removes the callers that gave up.
            if waiters.len() == waiters.capacity() {
                waiters.retain(|waiter| !waiter.release.is_closed());
            }
            waiters.push(Waiter {
                awaited,
                since,
                release,
            });
        }
        let mut namespaces = registry.watch();
        loop {
            let now = registry.by_id(&namespace.id);
            match now.filter(|now| now.failover_version == namespace.failover_version) {
                Some(now) if is_needed(&now) => {}
                Some(_) => return Ok(true),
                None => return Err(failed_over(namespace)),
            }
            tokio::select! {
                biased;
                () = self.lost.cancelled() => return Err(ShardError::Lost(self.id)),
                released = &mut released => return Ok(released.is_ok()),
                () = sleep_until(deadline) => return Ok(false),
                Ok(()) = namespaces.changed() => {}
            }
        }
    }

    /// Counts a call that fails for a missing confirmation, and returns its error.
    fn overdue(&self, namespace: &Namespace) -> ShardError {
        let outcome = "The request may have taken effect";
        ShardError::Unconfirmed(self.explain_stall(namespace, outcome))
    }

    /// The same for a write that is rejected before it is stored.
    pub(crate) fn stalled(&self, namespace: &Namespace) -> ShardError {
        ShardError::Stalled(self.explain_stall(namespace, "The request was not applied"))
    }

    fn explain_stall(&self, namespace: &Namespace, outcome: &str) -> String {
        self.host.meters.unconfirmed_calls.inc();
        self.host.note_stall(&namespace.id);
        let standby = namespace.synchronous().and_then(|sync| sync.standby);
        let (name, standby) = (&namespace.name, standby.map_or("", ClusterName::as_str));
        format!(
            "standby cluster {standby} has not confirmed the last writes of the synchronous \
             namespace {name}. {outcome}; retry it. If {standby} is down, an \
             operator can run `meridian namespace update {} --durability async`",
            shell_option("--namespace", name.as_str())
        )
    }

    fn shard_count_of(&self, standby: &ClusterName) -> i32 {
        let known = self.host.deps.clusters.get(standby);
        known.map_or(self.host.options.shard_count, |known| known.shard_count)
    }
}

fn awaited(namespace: &Namespace, standby: &ClusterName, theirs: ShardId, task: TaskId) -> Awaited {
    Awaited {
        reader: reader_name(standby.as_str(), theirs),
        namespace_id: namespace.id.clone(),
        version: namespace.failover_version,
        task,
    }
}

fn failed_over(namespace: &Namespace) -> ShardError {
    ShardError::Unconfirmed(format!(
        "the synchronous namespace {} has failed over. The request may have taken effect; retry it",
        namespace.name
    ))
}
