//! Visits every run of a namespace in the background, to catch up with a changed setting.

use cluster_core::{Limits, MutableState, Task};
use futures::future::try_join_all;
use proto_ids::{NamespaceId, RunKey};

use crate::{
    error::{ReadError, ShardError, TxnError},
    shard::{Shard, key_of},
    txn::{Mode, Txn},
};

/// Runs that are read concurrently.
pub(super) const PAGE: usize = 64;

/// The cost of reading one run, as a share of the cost of replicating one.
const READ_COST: f64 = 0.25;

/// How a scan ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scan {
    Complete,
    /// It was no longer wanted.
    Abandoned,
}

impl Shard {
    /// Calls `visit` for each run, while the scan `is_wanted`. It yields to clients after the first
    /// page, so a small namespace never waits.
    pub(super) async fn scan_namespace<Visit: Future<Output = Result<(), ShardError>>>(
        &self,
        id: &NamespaceId,
        is_wanted: impl Fn() -> bool,
        visit: impl Fn(RunKey) -> Visit,
    ) -> Result<Scan, ShardError> {
        let execution = &self.0.host.deps.store.execution;
        let mut after = None;
        let mut limit = PAGE;
        while is_wanted() {
            let runs = execution.run_list_in_namespace(self.id(), id, after, limit);
            let runs = runs.await?;
            let is_last = runs.len() < limit;
            after = runs.last().cloned();
            try_join_all(runs.into_iter().map(&visit)).await?;
            if is_last {
                return Ok(Scan::Complete);
            }
            limit = self.background_turn(READ_COST, PAGE).await;
        }
        Ok(Scan::Abandoned)
    }

    /// If a run `is_affected`, writes it again with the tasks that `amend` returns, unless that is
    /// `None`. An unreadable run is skipped, because its repair writes it and generates its tasks.
    pub(super) async fn rewrite_run(
        &self,
        run: &RunKey,
        is_affected: impl FnOnce(&MutableState) -> bool,
        amend: impl FnOnce(&MutableState, &Limits) -> Option<Vec<Task>>,
    ) -> Result<(), ShardError> {
        match self.glance(run, is_affected).await {
            Ok(true) => {}
            Ok(false) | Err(ReadError::NotFound | ReadError::Shard(ShardError::Corrupt(_))) => {
                return Ok(());
            }
            Err(ReadError::Shard(error)) => return Err(error),
        }
        let written = async {
            let key = key_of(&run.namespace_id, &run.workflow_id);
            let mut txn = Txn::begin(self, key, Mode::Replicating).await?;
            let context = txn.decision_context();
            let found = txn.peek(&run.run_id).await.map_err(TxnError::Decided)?;
            if let Some(tasks) = found.and_then(|ms| amend(ms, context.borrowed().limits)) {
                txn.add_tasks(&run.run_id, tasks)
                    .map_err(TxnError::Decided)?;
            }
            txn.end(Ok(())).await
        };
        match written.await {
            Ok(()) | Err(TxnError::Decided(ShardError::Corrupt(_))) => Ok(()),
            Err(TxnError::Decided(error) | TxnError::Shard(error)) => Err(error),
            Err(other) => Err(ShardError::Unavailable(other.to_string())),
        }
    }
}
