//! Paces the sweep of histories without a run, on stores that write history before the commit. The
//! store decides what to delete, and keeps the position.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Job, Next, Run};
use cluster_runtime::settings::{AnyKey, Key, Settings};
use schema_store::history::HistoryStore;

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
/// The pause at startup, after a failure, and while the sweep is disabled.
const IDLE: Duration = Duration::from_secs(60);

/// Sweeps one page in each run.
pub(crate) struct HistorySweep {
    store: Arc<dyn HistoryStore>,
    settings: Settings,
}

impl HistorySweep {
    pub fn new(deps: &WorkerDeps) -> Self {
        Self {
            store: deps.store.history.clone(),
            settings: deps.settings.clone(),
        }
    }
}

impl Job for HistorySweep {
    const NAME: &'static str = "history-sweep";
    const RING_KEY: Option<&'static str> = Some("history-sweep");

    fn first_run(&self) -> Next {
        Next::After(IDLE)
    }

    async fn run(&mut self, run: &Run) -> Next {
        if !self.settings.get(&IS_ENABLED) {
            run.skipped();
            return Next::After(IDLE);
        }
        match self.store.history_sweep(TREES_PER_PAGE).await {
            Ok(page) => {
                if 0 < page.deleted {
                    tracing::info!(histories = page.deleted, "deleted histories without a run");
                }
                if page.is_last {
                    Next::After(BETWEEN_PASSES)
                } else {
                    Next::After(BETWEEN_PAGES)
                }
            }
            Err(error) => {
                tracing::warn!(%error, "cannot check a page of histories; the sweep continues later");
                run.failed(error);
                Next::After(IDLE)
            }
        }
    }
}
