//! Serves the requests of verification and of operators to replace a run.

use proto_ids::{ClusterName, RunKey};
use proto_replication::meridian::replication::v1::RepairRunRequest;
use replication_ndc::repair::Verdict;
use tonic::Status;

use super::{commit::Choice, local_copy::LocalCopy};
use crate::apply::{
    context::{Applier, ApplyTarget},
    status,
};

/// Attempts of one repair while the local copy keeps changing.
const ATTEMPTS_MAX: usize = 3;

impl Applier {
    /// Serves `RepairShardRun`. Returns the number of events that were reapplied.
    pub(crate) async fn repair_run(
        &self,
        key: &RunKey,
        request: &RepairRunRequest,
    ) -> Result<usize, Status> {
        if uuid::Uuid::parse_str(key.run_id.as_str()).is_err() {
            return Err(Status::invalid_argument("Invalid RunId."));
        }
        let from = ClusterName::new(&request.from_cluster);
        let (choice, source) = if !request.copy_id.is_empty() {
            (Choice::Restore, self.here().name)
        } else if request.by_operator || request.replace_active {
            (Choice::Operator, from)
        } else {
            (Choice::Automatic, from)
        };
        let _permit = self.deps().repairs.acquire().await?;
        for _ in 0..ATTEMPTS_MAX {
            let at = self.repair_target(source.clone(), key).await?;
            self.check_direction(&at, request)?;
            let local = LocalCopy::read(&at.shard, key).await;
            let local = local.map_err(status::shard)?;
            let remote = if choice == Choice::Restore {
                self.read_kept(&at, key, &request.copy_id).await?
            } else {
                let fetched = self.remote_run(&source, key).fetch().await?;
                fetched.ok_or_else(|| {
                    cluster_rpc::status::not_found(format!("cluster {source} does not have {key}"))
                })?
            };
            if choice == Choice::Automatic
                && self.decide(&at, &local, &remote).await? == Verdict::Keep
            {
                self.resend_kept(&at, key).await?;
                return Err(cluster_rpc::status::failed_precondition(format!(
                    "this cluster's intact copy of {key} is kept, and was resent to {source}"
                )));
            }
            let replaced = self.replace(&at, local, remote, choice, &request.reason);
            if let Some(reapplied) = replaced.await? {
                return Ok(reapplied);
            }
        }
        Err(Status::unavailable(
            "cannot repair the run: it keeps changing concurrently; retry later",
        ))
    }

    fn check_direction(&self, at: &ApplyTarget, request: &RepairRunRequest) -> Result<(), Status> {
        let (namespace, from, own) = (&at.namespace, &at.source, self.here().name);
        let is_restore = !request.copy_id.is_empty();
        let is_peer = *from != own && namespace.is_replicated() && namespace.lives_in(from);
        if !is_restore && !is_peer {
            return Err(Status::invalid_argument(format!(
                "{:?} is not another cluster of namespace {}",
                from.as_str(),
                namespace.name
            )));
        }
        let refusal = match namespace.is_active_in(&own) {
            true if !request.replace_active => format!(
                "namespace {} is active in {own}; its copy of a run is replaced only if an \
                 operator requests that explicitly",
                namespace.name
            ),
            false if !is_restore && !namespace.is_active_in(from) => format!(
                "a standby is repaired only from the active cluster, which is {}",
                namespace.active_cluster
            ),
            _ => return Ok(()),
        };
        Err(cluster_rpc::status::failed_precondition(refusal))
    }
}
