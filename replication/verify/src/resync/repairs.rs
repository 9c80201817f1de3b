//! Carries out the repairs that the verifier has chosen.

use std::time::Duration;

use namespaces::Namespace;
use proto_replication::meridian::replication::v1::RepairRunRequest;
use tokio::time::Instant;

use super::standing::Standing;
use crate::{
    error::ComparisonError,
    key::{Key, execution_of, key_of},
    results::kind_name,
    settings::{REPLACEMENTS_PER_MINUTE, RUNS_PER_SECOND},
    verifier::{Budget, Difference, NamespaceState, Repairs},
};

/// The most replacements in one round, so that they do not delay the comparisons.
const REPLACEMENTS_PER_ROUND: usize = 10;

impl Standing {
    pub(super) async fn repair_findings(&mut self) {
        let deps = &self.context.deps;
        let per_second = deps.settings.get(&RUNS_PER_SECOND);
        if per_second == 0 {
            return;
        }
        self.replacements
            .retain(|at| at.elapsed() < Duration::from_secs(60));
        let per_minute = deps.settings.get(&REPLACEMENTS_PER_MINUTE) as usize;
        let budget = Budget {
            // One second's worth per round keeps the round short.
            resends: per_second as usize,
            replacements: per_minute
                .saturating_sub(self.replacements.len())
                .min(REPLACEMENTS_PER_ROUND),
        };
        let (clusters, verifier) = (deps.remotes.clusters(), &mut self.driver.verifier);
        let pair = [clusters.current_name(), verifier.cluster.clone()];
        let is_third =
            |version: i64| version != 0 && !pair.contains(&clusters.cluster_of(version.into()));
        for repairs in verifier.due_repairs(budget, is_third, Instant::now()) {
            for (key, found) in &repairs.replacements {
                self.replace(&repairs.namespace, key, found).await;
            }
            if let Err(error) = self.resend(&repairs, per_second).await {
                self.update(&repairs.namespace, |state| {
                    state.compare_error = error.to_string()
                });
            }
        }
    }

    async fn resend(&mut self, repairs: &Repairs, per_second: u32) -> Result<(), ComparisonError> {
        let Repairs {
            namespace, resends, ..
        } = repairs;
        if resends.is_empty() {
            return Ok(());
        }
        let replicas = self.driver.replicas(namespace).in_background();
        if repairs.repeats_deletions {
            replicas.repeat_deletions().await?;
            self.update(namespace, |state| {
                state.deletions_repeated_at = Some(Instant::now())
            });
        }
        let cluster = &replicas.peer.cluster;
        tracing::info!(namespace = %namespace.name, %cluster, runs = resends.len(), "resending missing runs to the remote cluster");
        // The difference may come from damage in this cluster, which must not spread.
        let scrubbed = replicas.read_runs(resends, true).await?.into_iter();
        let intact = scrubbed.filter(|run| run.damaged.is_empty());
        let intact = Vec::from_iter(intact.map(|run| key_of(run.execution.as_ref())));
        let sent = replicas.resend(&intact, f64::from(per_second)).await?;
        self.update(namespace, |state| state.record_resent(&intact, sent));
        let counter = self
            .context
            .meters
            .sent
            .with_label_values(&[cluster.as_str()]);
        counter.inc_by(sent.unsigned_abs());
        Ok(())
    }

    async fn replace(&mut self, namespace: &Namespace, key: &Key, found: &Difference) {
        self.replacements.push(Instant::now());
        let cluster = self.driver.verifier.cluster.clone();
        let request = RepairRunRequest {
            namespace_id: namespace.id.to_string(),
            execution: Some(execution_of(key)),
            from_cluster: cluster.to_string(),
            // A 0.3.0 history host recognizes an automatic repair by these first words.
            reason: format!(
                "verification found the copy {}: {}",
                kind_name(found.kind),
                found.detail
            ),
            ..Default::default()
        };
        match self.driver.shards.repair_shard_run(request).await {
            Ok(_) => {
                self.update(namespace, |state| state.stored.repaired_runs += 1);
                let replaced = &self.context.meters.replaced;
                replaced.with_label_values(&[cluster.as_str()]).inc();
            }
            Err(status) => {
                tracing::warn!(namespace = %namespace.name, remote_cluster = %cluster,
                    workflow_id = key.0, run_id = key.1, error = status.message(),
                    "a damaged or diverged run was not replaced; will retry");
            }
        }
    }

    fn update(&mut self, namespace: &Namespace, change: impl FnOnce(&mut NamespaceState)) {
        if let Some(state) = self.driver.verifier.namespaces.get_mut(&namespace.id) {
            change(state);
        }
    }
}
