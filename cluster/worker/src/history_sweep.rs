//! Paces the sweep of histories without a run, on stores that write history before the commit. The
//! store decides what to delete, and keeps the position.

use std::time::Duration;

use cluster_runtime::settings::{AnyKey, Key};

use crate::WorkerDeps;

/// The live settings of the worker service's jobs.
pub static SETTINGS: &[&dyn AnyKey] = &[&IS_ENABLED];

static IS_ENABLED: Key<bool> = Key::new(
    "worker.historyScannerEnabled",
    true,
    "Whether histories without a run are deleted on Cassandra.",
);

const TREES_PER_PAGE: usize = 100;
const BETWEEN_PAGES: Duration = Duration::from_secs(1);
const BETWEEN_PASSES: Duration = Duration::from_secs(12 * 3600);
/// The pause at startup, after a failure, and while the sweep does not run on this host.
const IDLE: Duration = Duration::from_secs(60);

/// Runs until dropped.
pub(crate) async fn run(deps: WorkerDeps) {
    let mut pause = IDLE;
    loop {
        tokio::time::sleep(pause).await;
        pause = sweep_page(&deps).await;
    }
}

/// Returns the pause before the next page.
async fn sweep_page(deps: &WorkerDeps) -> Duration {
    if !deps.settings.get(&IS_ENABLED) || !deps.owns("history-sweep") {
        return IDLE;
    }
    match deps.store.history.history_sweep(TREES_PER_PAGE).await {
        Ok(page) => {
            if 0 < page.deleted {
                tracing::info!(histories = page.deleted, "deleted histories without a run");
            }
            match page.is_last {
                true => BETWEEN_PASSES,
                false => BETWEEN_PAGES,
            }
        }
        Err(error) => {
            tracing::warn!(%error, "cannot check a page of histories; the sweep continues later");
            IDLE
        }
    }
}
