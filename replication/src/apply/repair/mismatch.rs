//! Resolves replicated events that contradict the local copy of their run.
//!
//! Both clusters apply the rules of [`replication_ndc::repair`]. The cluster with the losing copy
//! replaces it. The other cluster resends its last batch, so that the first detects the difference.
//! If the rules choose neither copy, the task is dead-lettered and both copies stay.

use cluster_audit::{Action, Actor};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::{
    divergence::{BranchCopy, KeptCopy},
    repair::{Undecided, Verdict},
};
use tonic::Status;

use super::{
    commit::Choice,
    decision::needs_operator,
    local_copy::{LocalCopy, flatten},
    remote_copy::RemoteCopy,
    replace::reapplied_of,
};
use crate::apply::{
    context::{Applier, ApplyTarget, Mismatch, Resolution},
    status,
};

impl Applier {
    pub(in crate::apply) async fn resolve_mismatch(
        &self,
        mismatch: &Mismatch,
    ) -> Result<Resolution, Status> {
        let (repairs, source) = (&self.deps().repairs, &mismatch.source);
        let _permit = repairs.acquire().await?;
        let counter = repairs.mismatches.with_label_values(&[source.as_str()]);
        counter.inc();
        tracing::warn!(run = %mismatch.key, remote_cluster = %source, event = %mismatch.event_id,
            "replicated events contradict the local history");
        let at = self.repair_target(source.clone(), &mismatch.key).await?;
        let received = BranchCopy {
            events: flatten(&mismatch.batches),
            is_verified: false,
        };
        if at.namespace.is_active_in(&self.here().name) {
            return Box::pin(self.resolve_on_active(&at, mismatch, received)).await;
        }
        let at = ApplyTarget {
            source: at.namespace.active_cluster.clone(),
            ..at
        };
        Box::pin(self.resolve_on_standby(&at, mismatch, received)).await
    }

    /// `at.source` is the active cluster.
    async fn resolve_on_standby(
        &self,
        at: &ApplyTarget,
        mismatch: &Mismatch,
        received: BranchCopy,
    ) -> Result<Resolution, Status> {
        let (key, active) = (&mismatch.key, &at.source);
        let local = LocalCopy::read(&at.shard, key).await;
        let local = local.map_err(status::shard)?;
        let Some(remote) = self.remote_run(active, key).fetch().await? else {
            if mismatch.source == *active {
                // The run was deleted after the task was sent.
                return Ok(Resolution::Discard);
            }
            return Err(Status::unavailable(format!(
                "the copies of {key} differ, and the active cluster {active} does not have it"
            )));
        };
        if local.is_damaged || local.first_difference(&remote.branch).is_some() {
            return match self.decide(at, &local, &remote).await? {
                Verdict::Replace => self.replace_loser(at, mismatch, local, remote).await,
                Verdict::Keep => {
                    self.resend_kept(at, key).await?;
                    Ok(Resolution::Discard)
                }
            };
        }
        if contains_all(&remote, &received) {
            return Ok(Resolution::RetryWithoutDigests);
        }
        if local.state.is_none() {
            return Err(fails_digest(mismatch));
        }
        // The active cluster sent these events and then lost them. It gets a third cluster's itself.
        if mismatch.source == *active {
            let kept = KeptCopy {
                branches: std::slice::from_ref(&remote.branch),
                buffered: &[],
                reapplied: &reapplied_of(&remote.non_history.reapplied, &key.run_id),
                failover_version: at.namespace.failover_version,
            };
            let missing = kept.missing_by_content(&[received]);
            let reapply = self.remote_run(active, key).reapply(&missing);
            self.audited(at, mismatch, &missing, reapply).await?;
        }
        Ok(Resolution::Discard)
    }

    /// `at.source` is the cluster that sent the events.
    async fn resolve_on_active(
        &self,
        at: &ApplyTarget,
        mismatch: &Mismatch,
        received: BranchCopy,
    ) -> Result<Resolution, Status> {
        let key = &mismatch.key;
        // Fetched first, so that the local copy has every event that the source got from it.
        let remote = self.remote_run(&at.source, key).fetch().await?;
        let local = LocalCopy::read(&at.shard, key).await;
        let local = local.map_err(status::shard)?;
        if local.is_damaged {
            return Err(needs_operator(at, key, Undecided::ActiveDamaged));
        }
        let has_diverged = |remote: &RemoteCopy| local.first_difference(&remote.branch).is_some();
        let agrees = |remote: &RemoteCopy| !has_diverged(remote) && contains_all(remote, &received);
        if remote.as_ref().is_some_and(agrees) {
            return Ok(Resolution::RetryWithoutDigests);
        }
        let Some(state) = &local.state else {
            return Err(fails_digest(mismatch));
        };
        let mut branches = local.branches.clone();
        let rest = KeptCopy {
            branches: &[],
            buffered: &local.buffered(),
            reapplied: &reapplied_of(&state.execution_info.reapplied, &key.run_id),
            failover_version: at.namespace.failover_version,
        };
        let mut missing = Vec::new();
        if let Some(remote) = remote {
            if has_diverged(&remote) {
                if self.decide(at, &local, &remote).await? == Verdict::Replace {
                    return self.replace_loser(at, mismatch, local, remote).await;
                }
                let kept = KeptCopy {
                    branches: &branches,
                    ..rest
                };
                missing = kept.missing_by_content(std::slice::from_ref(&remote.branch));
            }
            branches.push(remote.branch);
        }
        // The received events may be damaged, or no longer be part of the source's copy.
        let kept = KeptCopy {
            branches: &branches,
            ..rest
        };
        missing.extend(kept.missing_by_content(&[received]));
        if !missing.is_empty() {
            let reapply = self.deliver_here(&at.shard, key, &missing);
            self.audited(at, mismatch, &missing, reapply).await?;
        }
        self.resend_kept(at, key).await?;
        Ok(Resolution::Discard)
    }

    async fn replace_loser(
        &self,
        at: &ApplyTarget,
        mismatch: &Mismatch,
        local: LocalCopy,
        remote: RemoteCopy,
    ) -> Result<Resolution, Status> {
        let reason = format!(
            "events from {} contradict the local history at event {}",
            mismatch.source, mismatch.event_id
        );
        Box::pin(self.replace(at, local, remote, Choice::Automatic, &reason)).await?;
        Ok(Resolution::Retry)
    }

    /// Runs `reapply` between its two entries in the audit log, unless no event is missing.
    async fn audited(
        &self,
        at: &ApplyTarget,
        mismatch: &Mismatch,
        missing: &[HistoryEvent],
        reapply: impl Future<Output = Result<(), Status>>,
    ) -> Result<(), Status> {
        if missing.is_empty() {
            return Ok(());
        }
        let action = Action {
            what: "ReapplyDivergedEvents".to_owned(),
            namespace: at.namespace.name.to_string(),
            target: format!("{}/{}", mismatch.key.workflow_id, mismatch.key.run_id),
            before: String::new(),
        };
        let actor = Actor::server(format!(
            "events from {} contradict the active cluster's history at event {}",
            mismatch.source, mismatch.event_id
        ));
        let audit = &self.deps().audit;
        let begun = audit.begin(&actor, action).await.map_err(|error| {
            Status::unavailable(format!("cannot write to the audit log: {error}"))
        })?;
        let result = reapply.await;
        let (failure, after) = match &result {
            Ok(()) => (None, format!("{} events reapplied", missing.len())),
            Err(status) => (Some(status.message()), String::new()),
        };
        audit.end(begun, failure, after).await;
        result
    }
}

fn contains_all(copy: &RemoteCopy, received: &BranchCopy) -> bool {
    let mut events = received.events.iter();
    events.all(|event| copy.branch.contains(event))
}

fn fails_digest(mismatch: &Mismatch) -> Status {
    Status::data_loss(format!(
        "the events of {} from cluster {} do not match their digest at event {}",
        mismatch.key, mismatch.source, mismatch.event_id
    ))
}
