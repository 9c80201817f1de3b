//! Replaces this cluster's copy of a run with another cluster's.
//!
//! The order of the steps makes a repair safe to interrupt and to repeat:
//!
//! 1. Read the local copy, then fetch the other. An event that arrives in between is then not
//!    mistaken for one that only the local copy has.
//! 2. Have the active cluster reapply the events that only the local copy has. It deduplicates them.
//! 3. Store the local copy among the replaced copies.
//! 4. Commit the new copy, if the local copy has not changed.
//! 5. Delete the old branches.

use std::collections::BTreeSet;

use cluster_audit::{Action, Actor};
use cluster_core::{BranchDigest, VersionItem};
use cluster_shard::{Txn, TxnError};
use proto_ids::{ClusterName, RunId, RunKey};
use proto_messages::temporal::api::history::v1::HistoryEvent;
use replication_ndc::{
    branch,
    divergence::{BranchCopy, KeptCopy},
};
use tonic::Status;

use super::{
    commit::{self, Choice, Committed, Replacement},
    local_copy::{LocalCopy, flatten},
    remote_copy::{RemoteCopy, RemoteRun},
};
use crate::apply::{
    context::{Applier, ApplyTarget},
    fence, status,
};

/// The most successors that are deleted with a copy. Verification finds any others.
const ORPHANS_MAX: usize = 100;

impl Applier {
    /// The run's shard and its namespace as it is now.
    pub(super) async fn repair_target(
        &self,
        source: ClusterName,
        key: &RunKey,
    ) -> Result<ApplyTarget, Status> {
        let (deps, id) = (self.deps(), &key.namespace_id);
        let namespace = deps.registry.by_id(id).filter(|n| !n.is_deleted());
        let namespace =
            namespace.ok_or_else(|| cluster_rpc::status::namespace_not_found(id.as_str()))?;
        let shard = deps.shards.for_workflow(id, &key.workflow_id).await;
        Ok(ApplyTarget {
            source,
            namespace,
            shard: shard.map_err(status::shard)?,
        })
    }

    pub(super) fn remote_run<'a>(
        &'a self,
        cluster: &'a ClusterName,
        key: &'a RunKey,
    ) -> RemoteRun<'a> {
        RemoteRun {
            remotes: &self.deps().remotes,
            dropped_fields: &self.deps().dropped_fields,
            cluster,
            key,
        }
    }

    /// Replaces `local` with `remote`, the copy of `at.source` that was fetched after it. Returns
    /// the number of reapplied events, or `None` if the caller has to read both copies again.
    pub(super) async fn replace(
        &self,
        at: &ApplyTarget,
        mut local: LocalCopy,
        mut remote: RemoteCopy,
        choice: Choice,
        reason: &str,
    ) -> Result<Option<usize>, Status> {
        let failover_version = at.namespace.failover_version;
        if remote.items.iter().any(|i| i.version > failover_version) {
            return Err(Status::unavailable(
                "cannot repair the run: this cluster has not received the latest failover yet",
            ));
        }
        let is_active = at.namespace.is_active_in(&self.here().name);
        if is_active || local.own_state().is_none() {
            let unlisted = local.add_unlisted_branches(&at.shard, &remote.branch);
            unlisted.await.map_err(status::shard)?;
        }
        if is_active {
            keep_local_tail(&local, &mut remote);
        }
        let mut orphans = Vec::new();
        match choice {
            // The operator repairs the other clusters afterwards.
            Choice::Restore => {}
            _ if is_active => self.check_peers(at, &local.key, &remote).await?,
            _ => orphans = self.orphans(at, &local, &remote).await?,
        }
        let mut missing = match choice {
            // The active cluster keeps its copy, so it loses no event.
            Choice::Restore if !is_active => Vec::new(),
            _ => missing_events(at, &local, &orphans, &remote),
        };
        let (remotes, id) = (&self.deps().remotes, &local.key.namespace_id);
        if !is_active && !missing.is_empty() && remotes.is_temporal(&at.source, id).await {
            self.drop_known_to_temporal(at, &local, &mut missing)
                .await?;
        }
        let plan = Replacement {
            choice,
            reason,
            failover_version,
            local: &local,
            orphans: &orphans,
            remote: &remote,
            missing: &missing,
        };
        let action = Action {
            what: "ReplaceRun".to_owned(),
            namespace: at.namespace.name.to_string(),
            target: format!("{}/{}", local.key.workflow_id, local.key.run_id),
            before: describe(&local, &remote),
        };
        let (audit, actor) = (&self.deps().audit, Actor::server(reason));
        let begun = audit.begin(&actor, action).await.map_err(|error| {
            Status::unavailable(format!("cannot write to the audit log: {error}"))
        })?;
        let replaced = Box::pin(self.carry_out(at, &plan)).await;
        let (failure, after) = match &replaced {
            Ok(true) => (None, describe_result(&at.source, &plan)),
            Ok(false) => (Some("the run changed during the repair"), String::new()),
            Err(status) => (Some(status.message()), String::new()),
        };
        audit.end(begun, failure, after).await;
        Ok(replaced?.then_some(missing.len()))
    }

    /// Removes the events that an active Temporal cluster has already received. It reapplied them
    /// then, but returns no record of that and would reapply them again.
    ///
    /// Events that it has not received stay, because the repair deletes their branch.
    async fn drop_known_to_temporal(
        &self,
        at: &ApplyTarget,
        local: &LocalCopy,
        missing: &mut Vec<HistoryEvent>,
    ) -> Result<(), Status> {
        let source = self.remote_run(&at.source, &local.key);
        let branches = source.branches(at.namespace.name.to_string()).await?;
        let marks = local
            .own_state()
            .map(|state| reapplied_of(&state.execution_info.reapplied, &local.key.run_id));
        let marks = marks.unwrap_or_default();
        missing.retain(|event| {
            let item = VersionItem {
                event_id: event.event_id.into(),
                version: event.version.into(),
            };
            // A content key is negative, and names no event of a branch.
            let is_received =
                event.event_id > 0 && branches.iter().any(|items| branch::contains(items, item));
            !is_received && !marks.contains(&(event.event_id, event.version))
        });
        Ok(())
    }

    /// Steps 2 to 5. Returns false if the local copy has changed.
    async fn carry_out(&self, at: &ApplyTarget, plan: &Replacement<'_>) -> Result<bool, Status> {
        let (here, key) = (self.here(), &plan.local.key);
        let is_active = at.namespace.is_active_in(&here.name);
        let source = self.remote_run(&at.source, key);
        let (shard, id, workflow_id) = (&at.shard, &key.namespace_id, &key.workflow_id);
        let stage = async |txn: &mut Txn| Box::pin(commit::stage(txn, plan, &here)).await;
        if !is_active {
            source.reapply(plan.missing).await?;
        }
        let mut kept = Vec::new();
        for copy in [plan.local].into_iter().chain(plan.orphans) {
            kept.extend(self.keep(at, copy, plan.reason).await?);
        }
        // Without events to reapply, a recovering cluster drops a losing copy during its write
        // pause, before that copy's tasks can run.
        let is_write = plan.choice != Choice::Automatic || !plan.missing.is_empty();
        let removal = shard.begin_removal();
        let committed = if is_active && is_write {
            shard.transact(id, workflow_id, stage).await
        } else {
            shard.replicate(id, workflow_id, stage).await
        };
        // After an error of the shard, the outcome may be unknown.
        if !matches!(committed, Ok(Some(_)) | Err(TxnError::Shard(_))) {
            self.discard_kept(at, &kept).await;
        }
        let Some(Committed {
            to_reapply,
            activities,
        }) = committed.map_err(|error| status::txn(error, key))?
        else {
            removal.finish_without_loss();
            return Ok(false);
        };
        let replaced = &self.deps().repairs.replaced;
        replaced.with_label_values(&[at.source.as_str()]).inc();
        tracing::warn!(run = %key, remote_cluster = %at.source, reapplied = plan.missing.len(), ?kept,
            "replaced a run with a remote cluster's copy");
        if !is_active
            && plan.choice != Choice::Restore
            && let Err(error) = source.resend_activities(&activities).await
        {
            // The active cluster's stored result still counts the dropped state as verified.
            removal.finish_with_loss();
            tracing::warn!(run = %key, %error,
                "cannot request the activity state of a replaced run; verification will resend it");
        } else {
            removal.finish_without_loss();
        }
        for lost in to_reapply {
            let key = RunKey {
                run_id: lost.run_id,
                ..key.clone()
            };
            Box::pin(self.reapply_event(at, &key, &lost.events)).await?;
        }
        let copies = [plan.local].into_iter().chain(plan.orphans);
        let old_branches: Vec<_> = copies.flat_map(|copy| copy.tokens.clone()).collect();
        for branch in &old_branches {
            if let Err(error) = shard.delete_branch(branch).await {
                tracing::warn!(run = %key, %error, "cannot delete the history of a replaced run");
            }
        }
        Ok(true)
    }

    /// The active cluster writes on after the new copy's last event, so no peer may have later
    /// events. A peer that is behind, or on a branch of an earlier version, catches up as usual.
    async fn check_peers(
        &self,
        at: &ApplyTarget,
        key: &RunKey,
        remote: &RemoteCopy,
    ) -> Result<(), Status> {
        let own = self.here().name;
        for cluster in &at.namespace.clusters {
            if *cluster != own
                && let Some(last) = self.remote_run(cluster, key).last_event().await?
                && last.version == at.namespace.failover_version
                && !branch::contains(&remote.items, last)
            {
                return Err(cluster_rpc::status::failed_precondition(format!(
                    "cluster {cluster} has event {}, which is missing from the copy that was \
                     fetched from {}; repair the run from {cluster}",
                    last.event_id, at.source
                )));
            }
        }
        Ok(())
    }

    /// The runs that continue the local copy although the active cluster never started them.
    async fn orphans(
        &self,
        at: &ApplyTarget,
        local: &LocalCopy,
        remote: &RemoteCopy,
    ) -> Result<Vec<LocalCopy>, Status> {
        let mut orphans: Vec<LocalCopy> = Vec::new();
        let last = local.batches.last().and_then(|batch| batch.events.last());
        if last.is_none_or(|last| remote.branch.contains(last)) {
            return Ok(orphans);
        }
        let successor = |copy: &LocalCopy| {
            let run_id = &copy.own_state()?.execution_info.new_run_id;
            (!run_id.is_empty()).then(|| RunKey {
                run_id: run_id.clone(),
                ..copy.key.clone()
            })
        };
        while let Some(key) = successor(orphans.last().unwrap_or(local))
            && orphans.len() < ORPHANS_MAX
        {
            let copy = LocalCopy::read(&at.shard, &key).await;
            let copy = copy.map_err(status::shard)?;
            let in_source = self.remote_run(&at.source, &key).last_event().await?;
            if copy.state.is_none() || in_source.is_some() {
                break;
            }
            orphans.push(copy);
        }
        Ok(orphans)
    }
}

/// The event ids and versions of `run_id` that are marked as reapplied.
pub(super) fn reapplied_of(
    marks: &BTreeSet<(RunId, i64, i64)>,
    run_id: &RunId,
) -> BTreeSet<(i64, i64)> {
    let own = marks.iter().filter(|(run, _, _)| run == run_id);
    own.map(|(_, id, version)| (*id, *version)).collect()
}

/// Adds the active cluster's latest events to a copy that lags, if the stored digest proves that
/// the result is the original history.
fn keep_local_tail(local: &LocalCopy, remote: &mut RemoteCopy) {
    let Some(state) = local.own_state() else {
        return;
    };
    let history = state.versions.current();
    let last = remote.items.last().copied().unwrap_or_default().event_id;
    let tail = local.batches.iter().filter(|b| b.first_event_id() > last);
    let tail: Vec<_> = tail.cloned().collect();
    let events = flatten(&tail);
    let whole = remote.branch.events.iter().chain(&events);
    if history.digest == Some(BranchDigest::EMPTY.extend_all(whole)) {
        remote.items.clone_from(&history.items);
        remote.batches.extend(tail);
        remote.branch.events.extend(events);
        remote.branch.is_verified = true;
        let reapplied = &mut remote.non_history.reapplied;
        reapplied.extend(state.execution_info.reapplied.iter().cloned());
    }
}

/// The requests that only the local copies have, except for unconfirmed ones.
pub(super) fn missing_events(
    at: &ApplyTarget,
    local: &LocalCopy,
    orphans: &[LocalCopy],
    remote: &RemoteCopy,
) -> Vec<HistoryEvent> {
    let kept = KeptCopy {
        branches: std::slice::from_ref(&remote.branch),
        buffered: &[],
        reapplied: &reapplied_of(&remote.non_history.reapplied, &local.key.run_id),
        failover_version: at.namespace.failover_version,
    };
    let buffered = |copy: &LocalCopy| BranchCopy {
        events: copy.buffered(),
        is_verified: true,
    };
    let mut unplaced = vec![buffered(local)];
    for orphan in orphans {
        unplaced.extend(orphan.branches.iter().cloned());
        unplaced.push(buffered(orphan));
    }
    let mut branches = local.branches.clone();
    if at.namespace.is_active_in(&at.source) {
        for branch in branches.iter_mut().chain(&mut unplaced) {
            fence::remove_unconfirmed(&at.namespace, &mut branch.events);
        }
    }
    let mut missing = kept.missing_events(&branches);
    missing.extend(kept.missing_by_content(&unplaced));
    missing
}

/// The local copy, for the audit log.
fn describe(local: &LocalCopy, remote: &RemoteCopy) -> String {
    let mut text = match &local.state {
        Some(state) => format!("{} events", state.execution_info.next_event_id.get() - 1),
        None if local.is_damaged => return "unreadable".to_owned(),
        None => return "missing".to_owned(),
    };
    if local.is_damaged {
        text.push_str(", damaged");
    }
    if let Some(event_id) = local.first_difference(&remote.branch) {
        text.push_str(&format!(", differs from event {event_id} on"));
    }
    text
}

fn describe_result(source: &ClusterName, plan: &Replacement<'_>) -> String {
    let mut text = format!(
        "{} events from {source}, {} events reapplied",
        plan.remote.branch.events.len(),
        plan.missing.len()
    );
    for orphan in plan.orphans {
        text.push_str(&format!(", deleted successor {}", orphan.key.run_id));
    }
    text
}
