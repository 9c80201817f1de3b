//! Open runs whose writer's database went back in time.
//!
//! A cluster closes a run before it starts the next one of that workflow id. After a rollback it may
//! have forgotten the run, or only its end:
//!
//! - It forgot the run, and started the id again. The peer resends the first run (see `pointer`).
//!   The writer terminates whichever run loses, and the active cluster reapplies that run's signals.
//! - It forgot the end, and gets the next run back first. It fetches the end, so that the two runs
//!   do not conflict.
//!
//! A deletion also erases a run's end. If another cluster has kept the open run, it returns to a
//! writer that may have started the id again, and is resolved like a forgotten one.

use cluster_core::MutableState;
use cluster_shard::{ReadError, Txn};
use futures::future::BoxFuture;
use proto_ids::{FailoverVersion, RunKey};
use replication_peer::remotes::request;
use tonic::{Code, Status};

use super::{
    absorb::Work,
    backfill::{whole_history_request, work_of},
    context::{Applier, ApplyTarget, LocalCluster, Progress},
    error::ApplyError,
    pointer,
    schedule::missing_beyond,
    status, timers,
};

impl Applier {
    /// Fetches the forgotten events of the current run, before events of `key` can displace it.
    /// Boxed, because applying them calls this again.
    pub(super) fn refill_current_run<'a>(
        &'a self,
        at: &'a ApplyTarget,
        key: &'a RunKey,
    ) -> BoxFuture<'a, Result<(), Status>> {
        Box::pin(async move {
            let current = at.shard.current(&key.namespace_id, &key.workflow_id).await;
            let current = current.map_err(status::shard)?;
            let Some(current) = current.filter(|current| current.run_id != key.run_id) else {
                return Ok(());
            };
            let current = RunKey {
                run_id: current.run_id,
                ..key.clone()
            };
            let may_have_ended = |run: &MutableState| {
                let version = run.last_version();
                run.is_running() && self.here().wrote(version) && self.is_suspect(at, version)
            };
            match at.shard.read(&current, may_have_ended).await {
                Ok(true) => {}
                Ok(false) | Err(ReadError::NotFound) => return Ok(()),
                Err(error) => return Err(status::read(error)),
            }
            match self.refill_tail(at, &current).await {
                // The source has no copy that extends this one, so the two runs do conflict.
                Err(error) if is_permanent(error.code()) => Ok(()),
                result => result,
            }
        })
    }

    async fn refill_tail(&self, at: &ApplyTarget, key: &RunKey) -> Result<(), Status> {
        let mut admin = self.deps().remotes.admin(&at.source)?;
        let first_page = request(whole_history_request(key, 1));
        let page = admin
            .get_workflow_execution_raw_history_v2(first_page)
            .await?;
        if let Some(work) = work_of(key, page.into_inner())?
            && let Some(missing) = missing_beyond(&at.shard, &work).await?
        {
            self.refill(at, key, &missing, &mut Progress::default())
                .await?;
            // Fetched events carry no activity state, and verification skips the source's zombies.
            if let Err(error) = Box::pin(self.request_resend(at, &at.source, key)).await {
                tracing::warn!(run = %key, remote_cluster = %at.source, %error,
                    "cannot request the activity state of a refilled run");
            }
        }
        Ok(())
    }

    /// If the displaced run of `work` is a forgotten one, ends it and schedules the reapplication of
    /// its signals. Repeating this is harmless. It needs its own transaction, because it reads the
    /// events of `work` from the store.
    pub(super) async fn resolve_forgotten_run(
        &self,
        at: &ApplyTarget,
        work: &Work,
    ) -> Result<(), Status> {
        let (here, key) = (self.here(), &work.key);
        let resolve = async |txn: &mut Txn| {
            let Some(current) = txn.current_run().await?.filter(|id| *id != key.run_id) else {
                return Ok(());
            };
            let winner = txn.peek(&current).await?.map(pointer::facts);
            let (Some(winner), Some(run)) = (winner, txn.peek(&key.run_id).await?) else {
                return Ok(());
            };
            let version = run.last_version();
            let is_suspect = self.is_suspect(at, version);
            let is_own_open_run = run.is_running() && here.wrote(version);
            let lost = if run.versions.current().items != work.items {
                return Ok(());
            } else if is_own_open_run && (is_suspect || has_returned(at, key, &here).await?) {
                pointer::terminate(txn, &key.run_id, &winner).await?
            } else if run.execution_info.ended_by_conflict
                // A conflict within one version proves a rollback whose record has not arrived yet.
                && (is_suspect || winner.first_version == version)
            {
                let history = pointer::unshared_history(txn, &key.run_id, &winner).await?;
                pointer::reappliable(&key.run_id, &history)
            } else {
                return Ok::<_, ApplyError>(());
            };
            timers::stage_reapplication(txn, &key.run_id, &lost.events, &here).await
        };
        let resolved = at
            .shard
            .replicate(&key.namespace_id, &key.workflow_id, resolve);
        resolved.await.map_err(|error| status::txn(error, key))
    }

    fn is_suspect(&self, at: &ApplyTarget, version: FailoverVersion) -> bool {
        let clusters = &self.deps().clusters;
        clusters.is_suspect(&at.namespace, &clusters.cluster_of(version), version)
    }
}

/// Whether a peer has sent back a run that was deleted here.
async fn has_returned(
    at: &ApplyTarget,
    key: &RunKey,
    here: &LocalCluster,
) -> Result<bool, ApplyError> {
    Ok(at.source != here.name && at.shard.deleted_under(key).await?.is_some())
}

fn is_permanent(code: Code) -> bool {
    use Code::{DataLoss, FailedPrecondition, InvalidArgument, NotFound};
    matches!(
        code,
        NotFound | InvalidArgument | FailedPrecondition | DataLoss
    )
}
