//! Keeps one task running for each namespace that a job owns, so that a slow bucket or a large
//! namespace delays no other one.

use std::{collections::BTreeMap, time::Duration};

use cluster_jobs::{Next, Run};
use cluster_runtime::TaskKind;
use namespaces::{Namespace, PacedWatch};
use proto_ids::NamespaceId;
use tokio_util::sync::CancellationToken;

use crate::deps::BackupDeps;

/// How soon a task that has panicked is started again.
const CHECK_EVERY: Duration = Duration::from_secs(15);

pub(crate) struct Supervisor {
    /// The job's name, and the start of its ring keys.
    name: &'static str,
    deps: BackupDeps,
    changes: PacedWatch,
    /// A task ends when its token is cancelled, and cancels the token when it ends.
    running: BTreeMap<NamespaceId, CancellationToken>,
}

impl Supervisor {
    pub fn new(name: &'static str, deps: &BackupDeps) -> Self {
        Self {
            name,
            deps: deps.clone(),
            changes: deps.registry.watch_paced(),
            running: BTreeMap::new(),
        }
    }

    /// Starts the missing tasks, and stops those whose namespace is no longer wanted or owned.
    pub fn reconcile<F>(
        &mut self,
        run: &Run,
        is_wanted: impl Fn(&BackupDeps, &Namespace) -> bool,
        task: impl Fn(BackupDeps, NamespaceId) -> F,
    ) -> Next
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut unwanted = std::mem::take(&mut self.running);
        for namespace in self.deps.registry.all() {
            let id = &namespace.id;
            if !is_wanted(&self.deps, &namespace) || !run.owns(&format!("{}/{id}", self.name)) {
                continue;
            }
            let running = unwanted.remove(id).filter(|token| !token.is_cancelled());
            let token = running.unwrap_or_else(|| self.spawn(task(self.deps.clone(), id.clone())));
            self.running.insert(id.clone(), token);
        }
        unwanted.values().for_each(CancellationToken::cancel);
        if self.running.is_empty() {
            Next::WhenWoken
        } else {
            Next::WhenWokenOrAfter(CHECK_EVERY)
        }
    }

    /// Returns when a namespace has changed.
    pub async fn changed(&mut self) {
        self.changes.changed().await;
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> CancellationToken {
        let token = CancellationToken::new();
        let own = token.clone();
        (self.deps.tasks).spawn(TaskKind::Background, self.name, async move {
            let _ended = own.clone().drop_guard();
            own.run_until_cancelled(task).await;
        });
        token
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.running.values().for_each(CancellationToken::cancel);
    }
}
