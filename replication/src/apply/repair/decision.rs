//! Collects the facts on which [`replication_ndc::repair`] decides an automatic repair.

use cluster_shard::Txn;
use namespaces::Namespace;
use proto_ids::RunKey;
use replication_ndc::repair::{Copies, Side, Undecided, Verdict};
use replication_peer::dlq::unavailable;
use tonic::{Code, Status};

use super::{local_copy::LocalCopy, remote_copy::RemoteCopy};
use crate::{
    apply::{
        context::{Applier, ApplyTarget},
        error::ApplyError,
        status,
    },
    resend::resend_last_batch,
};

impl Applier {
    /// Decides between `local` and the copy of `at.source`. Returns DATA_LOSS, which dead-letters
    /// a replication task, if an operator has to choose.
    pub(super) async fn decide(
        &self,
        at: &ApplyTarget,
        local: &LocalCopy,
        remote: &RemoteCopy,
    ) -> Result<Verdict, Status> {
        let (deps, here, id) = (self.deps(), self.here().name, &at.namespace.id);
        let copies = Copies {
            local: &local.branches,
            current: local.own_state().map_or(0, |state| state.versions.current),
            is_damaged: local.is_damaged,
            is_active: at.namespace.is_active_in(&here),
            replaced: &self.replaced_histories(at, &local.key).await?,
            remote: &remote.branch,
        };
        let decide = |namespace: &Namespace| {
            copies.decide(|version| {
                let is_suspect = |cluster| deps.clusters.is_suspect(namespace, cluster, version);
                let local = is_suspect(&here).then_some(Side::Local);
                local.or(is_suspect(&at.source).then_some(Side::Remote))
            })
        };
        let mut verdict = decide(&at.namespace);
        if let Err(Undecided::NoRollback(_)) = verdict {
            // The record of a rollback travels with the namespace, which may lag behind the events.
            match deps.refresher.refresh(&at.source, id).await {
                Err(error) if error.code() != Code::Unimplemented => return Err(error),
                _ => deps.registry.catch_up().await.map_err(unavailable)?,
            }
            verdict = deps.registry.by_id(id).map_or(verdict, |now| decide(&now));
        }
        verdict.map_err(|why| needs_operator(at, &local.key, why))
    }

    /// Resends the run's last batch, so that a cluster with a losing copy detects the difference.
    pub(super) async fn resend_kept(&self, at: &ApplyTarget, key: &RunKey) -> Result<(), Status> {
        let resend = async |txn: &mut Txn| {
            if let Some(task) = txn.peek(&key.run_id).await?.and_then(resend_last_batch) {
                txn.add_tasks(&key.run_id, vec![task])?;
            }
            Ok::<_, ApplyError>(())
        };
        let resent = at
            .shard
            .replicate(&key.namespace_id, &key.workflow_id, resend);
        resent.await.map_err(|error| status::txn(error, key))
    }
}

pub(super) fn needs_operator(at: &ApplyTarget, key: &RunKey, why: Undecided) -> Status {
    Status::data_loss(format!(
        "cannot choose between the copies of {key} in this cluster and in {}: {why}. Compare both \
         histories, then replace the wrong copy with `meridian verify --repair`",
        at.source
    ))
}
