//! Runs the steps that outlast a round: at most one for each namespace, and a limited number at a time.

use std::{collections::BTreeMap, sync::Arc};

use cluster_runtime::{TaskKind, Tasks};
use futures::future::BoxFuture;
use proto_ids::NamespaceId;
use tokio::sync::{
    Semaphore,
    oneshot::{self, error::TryRecvError},
};

use crate::operation::conclusion::Conclusion;

/// A namespace stays busy after its step has ended, until [`Self::release_finished`] is called.
pub(super) struct Runner {
    tasks: Tasks,
    busy: BTreeMap<NamespaceId, oneshot::Receiver<Result<(), Conclusion>>>,
    turns: Arc<Semaphore>,
}

impl Runner {
    pub fn new(tasks: &Tasks, limit: usize) -> Self {
        Self {
            tasks: tasks.clone(),
            busy: BTreeMap::new(),
            turns: Arc::new(Semaphore::new(limit)),
        }
    }

    /// Starts the step, unless the namespace is busy.
    pub fn start(&mut self, id: &NamespaceId, step: BoxFuture<'static, Result<(), Conclusion>>) {
        if self.busy.contains_key(id) {
            return;
        }
        let (sender, result) = oneshot::channel();
        self.busy.insert(id.clone(), result);
        let turns = self.turns.clone();
        (self.tasks).spawn(TaskKind::Background, "automatic-step", async move {
            let _turn = turns.acquire().await;
            // Ignore the send error: the controller has stopped.
            let _ = sender.send(step.await);
        });
    }

    /// Frees the namespaces whose steps have ended, and returns their errors.
    pub fn release_finished(&mut self) -> Vec<(NamespaceId, Conclusion)> {
        let mut errors = Vec::new();
        self.busy.retain(|id, result| match result.try_recv() {
            Err(TryRecvError::Empty) => true,
            Ok(Ok(())) | Err(TryRecvError::Closed) => false,
            Ok(Err(error)) => {
                errors.push((id.clone(), error));
                false
            }
        });
        errors
    }

    pub fn is_idle(&self) -> bool {
        self.busy.is_empty()
    }
}
