//! Exports the readiness of each namespace, from the frontend that the hash ring selects.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_jobs::{Job, Next, Run};
use cluster_runtime::Metrics;
use namespaces::{Clusters, Registry};
use prometheus::IntGaugeVec;
use proto_failover::meridian::failover::v1::Verdict;

use crate::context::FailoverDeps;

const INTERVAL: Duration = Duration::from_secs(10);
const LABELS: [&str; 2] = ["namespace", "standby"];

#[derive(Clone)]
pub(crate) struct ReadinessMetrics {
    /// Only for the assessment, which is the same as for an operator's request.
    service: Arc<FailoverDeps>,
    registry: Registry,
    clusters: Clusters,
    ready: IntGaugeVec,
    state: IntGaugeVec,
    sync_phase: IntGaugeVec,
    /// The labels that `ready` and `state` have now.
    exported: BTreeSet<[String; 2]>,
}

impl ReadinessMetrics {
    pub fn new(
        service: Arc<FailoverDeps>,
        registry: Registry,
        clusters: Clusters,
        metrics: &Metrics,
    ) -> Self {
        let ready = metrics.gauges(
            "meridian_namespace_ready",
            "1 if the namespace can switch over to the standby without loss, otherwise 0.",
            &LABELS,
        );
        let state = metrics.gauges(
            "meridian_namespace_readiness_state",
            "The main reason for `meridian_namespace_ready`, from 1 (the active cluster is down) to 15 (ready).",
            &LABELS,
        );
        let sync_phase = metrics.gauges(
            "meridian_namespace_sync_phase",
            "For a synchronous namespace that is active here: 1 while its standby catches up, 2 once responses wait, 3 once the standby has every acknowledged write.",
            &["namespace"],
        );
        Self {
            service,
            registry,
            clusters,
            ready,
            state,
            sync_phase,
            exported: BTreeSet::new(),
        }
    }

    fn export_sync_phases(&self) {
        self.sync_phase.reset();
        for namespace in self.registry.synchronous().values() {
            if namespace.active_cluster == self.clusters.current_name()
                && let Some(sync) = namespace.synchronous()
            {
                let labels = [namespace.name.as_str()];
                self.sync_phase
                    .with_label_values(&labels)
                    .set(sync.phase as i64);
            }
        }
    }

    fn retain_series(&mut self, current: BTreeSet<[String; 2]>) {
        for labels in self.exported.difference(&current) {
            // These fail only if the series does not exist.
            let _ = self.ready.remove_label_values(labels);
            let _ = self.state.remove_label_values(labels);
        }
        self.exported = current;
    }
}

impl Job for ReadinessMetrics {
    const NAME: &'static str = "readiness-metrics";
    const RING_KEY: Option<&'static str> = Some("readiness");

    fn first_run(&self) -> Next {
        Next::After(INTERVAL)
    }

    async fn run(&mut self, _: &Run) -> Next {
        self.export_sync_phases();
        let all = if self.clusters.remotes().is_empty() {
            Vec::new()
        } else {
            super::assess(&self.service, None, super::TimeLimit::PerCall)
                .await
                .into_verdicts()
        };
        let mut current = BTreeSet::new();
        for one in all
            .into_iter()
            .filter(|one| !one.standby_cluster.is_empty())
        {
            let labels = [one.namespace.clone(), one.standby_cluster.clone()];
            self.ready
                .with_label_values(&labels)
                .set((one.verdict() == Verdict::Go).into());
            self.state.with_label_values(&labels).set(one.state.into());
            current.insert(labels);
        }
        self.retain_series(current);
        Next::After(INTERVAL)
    }

    fn not_elected(&mut self) {
        self.sync_phase.reset();
        self.retain_series(BTreeSet::new());
    }
}
