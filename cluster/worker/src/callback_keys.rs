//! Gives callback keys to the namespaces that an earlier release or Temporal registered.

use std::time::Duration;

use cluster_jobs::{Job, Next, Run};
use namespaces::Manager;

use crate::WorkerDeps;

/// The job polls, because it also waits for the format levels of this cluster and its peers.
const CHECK_EVERY: Duration = Duration::from_secs(10);

pub(crate) struct CallbackKeys {
    manager: Manager,
}

impl CallbackKeys {
    pub fn new(deps: &WorkerDeps) -> Self {
        Self {
            manager: deps.manager.clone(),
        }
    }
}

impl Job for CallbackKeys {
    const NAME: &'static str = "callback-keys";

    async fn run(&mut self, run: &Run) -> Next {
        if let Err(error) = self.manager.create_missing_callback_keys().await {
            tracing::warn!(%error, "cannot create the callback key of a namespace; retrying");
            run.failed(error);
        }
        Next::After(CHECK_EVERY)
    }
}
