//! Repairs findings. The active cluster resends runs, and a standby requests the repair of its
//! damaged or diverged copies. The history host then decides which copy is replaced, if any.
//!
//! A standby also relays to the active cluster what a third cluster wrote, because that cluster may
//! never return.

use std::time::Duration;

use proto_ids::NamespaceId;
use proto_replication::meridian::replication::v1::{
    RepairRunRequest, RunStanding, run_difference::Kind,
};
use tokio::time::Instant;

use super::{
    pending::Difference,
    state::{ActiveIn, FINDINGS_MAX, NamespaceState, Verifier},
};
use crate::{
    completeness::{ComparisonError, Key, execution_of, key_of},
    results::kind_name,
    settings::{REPLACEMENTS_PER_MINUTE, RUNS_PER_SECOND},
};

/// The longest pause between two repairs of the same run.
const REPAIR_PAUSE_MAX: Duration = Duration::from_secs(600);
/// How often the deletions of a namespace are repeated while runs are resent.
const REPEAT_DELETIONS_EVERY: Duration = Duration::from_secs(600);
/// The most replacements in one round, so that they do not delay the comparisons.
const REPLACEMENTS_PER_ROUND: usize = 10;
/// A namespace with more undecided runs than this is verified from the start.
const UNDECIDED_MAX: usize = 25_000;

impl Verifier {
    pub(super) async fn repair_findings(&mut self) {
        let settings = &self.context.deps.settings;
        let per_second = settings.get(&RUNS_PER_SECOND);
        if per_second == 0 {
            return;
        }
        self.replacements
            .retain(|at| at.elapsed() < Duration::from_secs(60));
        let per_minute = settings.get(&REPLACEMENTS_PER_MINUTE) as usize;
        let mut replacements = per_minute
            .saturating_sub(self.replacements.len())
            .min(REPLACEMENTS_PER_ROUND);
        // One second's worth per round keeps the round short.
        let mut resends = per_second as usize;
        let mut namespaces = std::mem::take(&mut self.namespaces);
        for state in namespaces.values_mut() {
            if !state.is_available || state.namespace.pause.is_on() {
                continue;
            }
            match state.active_in {
                ActiveIn::Local => {
                    let runs = state.take_due_repairs(&mut resends, |found, _| !found.is_local);
                    if let Err(error) = self.resend(state, &runs, per_second).await {
                        state.compare_error = error.to_string();
                    }
                }
                ActiveIn::Remote => {
                    for (key, found) in
                        state.take_due_repairs(&mut replacements, |found, _| found.is_local)
                    {
                        self.replace(state, &key, &found).await;
                    }
                    let runs = state.take_due_repairs(&mut resends, |found, run| {
                        self.is_written_by_third(found.kind, run)
                    });
                    if let Err(error) = self.resend(state, &runs, per_second).await {
                        state.compare_error = error.to_string();
                    }
                }
                ActiveIn::Third => {}
            }
        }
        self.namespaces = namespaces;
    }

    /// Whether neither this cluster nor the remote one wrote what the remote copy is missing.
    fn is_written_by_third(&self, difference: Kind, run: &RunStanding) -> bool {
        let clusters = self.context.deps.remotes.clusters();
        let is_third = |version: i64| {
            let writer = clusters.cluster_of(version.into());
            version != 0 && writer != self.cluster && writer != clusters.current_name()
        };
        match difference {
            Kind::Missing | Kind::Behind => {
                run.items.last().is_some_and(|last| is_third(last.version))
            }
            Kind::Activity => run.activities.iter().any(|a| is_third(a.version)),
            _ => false,
        }
    }

    /// Handles namespaces with more differences than can be tracked run by run.
    pub(super) fn restart_overflowed(&mut self) {
        let may_resend = self.context.deps.settings.get(&RUNS_PER_SECOND) > 0;
        let mut restarted: Vec<NamespaceId> = Vec::new();
        for (id, state) in &mut self.namespaces {
            if state.stored.omitted_runs > 0 {
                let findings = state
                    .pending
                    .values()
                    .filter_map(|run| run.finding.as_ref());
                let missing = findings.filter(|found| !found.is_damage()).count();
                let can_backfill = may_resend && state.active_in == ActiveIn::Local;
                // The backfill restarts the namespace when it begins.
                state.backfill.has_many_missing |= can_backfill && missing >= FINDINGS_MAX / 2;
                // Only a pass finds the omitted runs again.
                if state.findings() < FINDINGS_MAX / 2 {
                    restarted.push(id.clone());
                }
            }
            if state.undecided() > UNDECIDED_MAX {
                restarted.push(id.clone());
            }
        }
        for id in restarted {
            self.restart(&id);
        }
    }

    async fn resend(
        &self,
        state: &mut NamespaceState,
        runs: &[(Key, Difference)],
        per_second: u32,
    ) -> Result<(), ComparisonError> {
        if runs.is_empty() {
            return Ok(());
        }
        let check = self
            .context
            .check(&state.namespace, &self.cluster)
            .in_background();
        let repeated = state.deletions_repeated_at;
        if state.active_in == ActiveIn::Local
            && repeated.is_none_or(|at| at.elapsed() >= REPEAT_DELETIONS_EVERY)
        {
            check.repeat_deletions().await?;
            state.deletions_repeated_at = Some(Instant::now());
        }
        tracing::info!(namespace = %state.namespace.name, cluster = %self.cluster, runs = runs.len(), "resending missing runs to the remote cluster");
        // The difference may come from damage in this cluster, which must not spread.
        let keys: Vec<Key> = runs.iter().map(|(key, _)| key.clone()).collect();
        let scrubbed = check.read_runs(&keys, true).await?.into_iter();
        let intact = scrubbed.filter(|run| run.damaged.is_empty());
        let executions = Vec::from_iter(intact.filter_map(|run| run.execution));
        let resent = Vec::from_iter(executions.iter().map(|run| key_of(Some(run))));
        let sent = check.resend(executions, f64::from(per_second)).await?;
        for key in &resent {
            if let Some(found) = (state.pending.get_mut(key)).and_then(|run| run.finding.as_mut()) {
                found.is_resent = !found.is_damage();
            }
        }
        state.stored.repaired_runs += sent;
        let counter = self
            .context
            .meters
            .sent
            .with_label_values(&[self.cluster.as_str()]);
        counter.inc_by(sent.unsigned_abs());
        Ok(())
    }

    async fn replace(&mut self, state: &mut NamespaceState, key: &Key, found: &Difference) {
        self.replacements.push(Instant::now());
        let request = RepairRunRequest {
            namespace_id: state.namespace.id.to_string(),
            execution: Some(execution_of(key)),
            from_cluster: self.cluster.to_string(),
            // A 0.3.0 history host recognizes an automatic repair by these first words.
            reason: format!(
                "verification found the copy {}: {}",
                kind_name(found.kind),
                found.detail
            ),
            ..Default::default()
        };
        match self.context.deps.shards.repair_shard_run(request).await {
            Ok(_) => {
                state.stored.repaired_runs += 1;
                let replaced = &self.context.meters.replaced;
                replaced.with_label_values(&[self.cluster.as_str()]).inc();
            }
            Err(status) => {
                tracing::warn!(namespace = %state.namespace.name, remote_cluster = %self.cluster,
                    workflow_id = key.0, run_id = key.1, error = status.message(),
                    "a damaged or diverged run was not replaced; will retry");
            }
        }
    }
}

impl NamespaceState {
    /// Returns up to `budget` findings that are due for a repair, and postpones their next repair.
    fn take_due_repairs(
        &mut self,
        budget: &mut usize,
        is_meant: impl Fn(&Difference, &RunStanding) -> bool,
    ) -> Vec<(Key, Difference)> {
        let mut due = Vec::new();
        for (key, run) in &mut self.pending {
            // A finding that was loaded from the store is repaired only after it was seen again.
            if let (Some(found), Some(sighting)) = (&run.finding, &run.sighting)
                && *budget > 0
                && run.next_repair.is_due()
                && is_meant(found, &sighting.run)
            {
                due.push((key.clone(), found.clone()));
                *budget -= 1;
                run.next_repair.postpone(REPAIR_PAUSE_MAX);
                run.next_check = Default::default();
            }
        }
        due
    }
}
