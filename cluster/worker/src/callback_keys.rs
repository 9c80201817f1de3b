//! Gives callback keys to the namespaces that an earlier release or Temporal registered.

use std::time::Duration;

use crate::WorkerDeps;

/// The job polls, because it also waits for the format levels of this cluster and its peers.
const CHECK_EVERY: Duration = Duration::from_secs(10);

/// Runs until dropped.
pub(crate) async fn run(deps: WorkerDeps) {
    loop {
        if let Err(error) = deps.manager.create_missing_callback_keys().await {
            tracing::warn!(%error, "cannot create the callback key of a namespace; retrying");
        }
        tokio::time::sleep(CHECK_EVERY).await;
    }
}
