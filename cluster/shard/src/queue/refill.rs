//! Fills a visibility store that is new, was deleted or has missed writes, from the shard's runs.
//! Each run gets an ordinary visibility task, so its row cannot overwrite a newer one.

use std::time::Duration;

use cluster_core::{Task, TaskKind};
use cluster_runtime::retry;
use futures::future::try_join_all;
use proto_ids::RunKey;

use crate::{
    error::{ShardError, TxnError},
    record::DlqEntry,
    shard::{Shard, key_of},
    txn::{Mode, Txn},
};

/// Runs listed, and tasks added, at once.
const PAGE: usize = 64;

/// After this many runs, the fill waits for their rows and logs its progress.
const WINDOW: usize = 32 * PAGE;

const POLL_EVERY: Duration = Duration::from_millis(20);

const PAUSES: retry::Policy =
    retry::Policy::exponential(Duration::from_millis(100), Duration::from_secs(10));

impl Shard {
    /// Fills the store whenever it needs that. Returns when the shard is lost.
    pub(super) async fn refill_visibility(&self) {
        let is_ours =
            |error: &_| self.may_retry(error, "cannot rebuild visibility from the runs; retrying");
        let refill = || retry::retry(&PAUSES, is_ours, || self.refill_when_needed());
        tokio::select! {
            biased;
            () = self.lost() => {}
            () = async { while refill().await.is_ok() {} } => {}
        }
    }

    async fn refill_when_needed(&self) -> Result<(), ShardError> {
        let store = &self.0.host.deps.store.visibility;
        store.visibility_await_refill(self.id()).await?;
        let mut after = None;
        let mut count = 0_usize;
        loop {
            let runs = self.runs(after, PAGE).await?;
            let is_last = runs.len() < PAGE;
            count += runs.len();
            after = runs.last().cloned();
            try_join_all(runs.into_iter().map(|run| self.add_visibility_task(run))).await?;
            if is_last {
                break;
            }
            if count.is_multiple_of(WINDOW) {
                self.visibility_tasks_done().await;
                tracing::info!(shard = %self.id(), runs = count, "rebuilding visibility from the runs");
            }
        }
        if count > 0 {
            self.visibility_tasks_done().await;
        }
        store.visibility_set_complete(self.id()).await?;
        if count > 0 {
            tracing::info!(shard = %self.id(), runs = count, "rebuilt visibility from the runs");
        }
        Ok(())
    }

    /// Returns when the visibility tasks that exist now are done.
    pub(crate) async fn visibility_tasks_done(&self) {
        let end = self.0.ownership.lock().next();
        while !self.0.queues.state.lock().is_visibility_done_below(end) {
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    pub(super) async fn add_visibility_task(&self, run: RunKey) -> Result<(), ShardError> {
        let key = key_of(&run.namespace_id, &run.workflow_id);
        let added = async {
            let mut txn = Txn::begin(self, key, Mode::Replicating).await?;
            let found = txn.peek(&run.run_id).await.map_err(TxnError::Decided)?;
            if let Some(ms) = found {
                let task = Task {
                    version: ms.last_version(),
                    fire_at: None,
                    kind: TaskKind::Visibility,
                };
                txn.add_tasks(&run.run_id, vec![task])
                    .map_err(TxnError::Decided)?;
            }
            txn.end(Ok(())).await
        };
        match added.await {
            Ok(()) => Ok(()),
            Err(TxnError::Decided(ShardError::Corrupt(cause))) => {
                let entry = DlqEntry::of_run(run, cause);
                Ok(self.send_to_dlq(entry).await?)
            }
            Err(TxnError::Decided(error) | TxnError::Shard(error)) => Err(error),
            Err(other) => Err(ShardError::Unavailable(other.to_string())),
        }
    }
}
