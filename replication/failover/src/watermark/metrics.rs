//! Exports the loss window of each namespace for which this cluster is a standby.
//!
//! The values come from the stored watermarks, so they stay available while the active cluster is
//! down, and after a restart of this cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cluster_jobs::{Job, Jobs, Next, Run};
use cluster_runtime::{Metrics, SharedClock};
use namespaces::{Clusters, Registry};
use prometheus::GaugeVec;
use proto_failover::meridian::failover::v1::LossWindow;
use proto_ids::Timestamp;
use proto_messages::time;

use super::{
    poller::WatermarkPoller,
    store::{self, WatermarkStore},
};

const INTERVAL: Duration = Duration::from_secs(2);
const UNKNOWN: f64 = -1.0;

struct WatermarkMetrics {
    store: WatermarkStore,
    registry: Registry,
    clusters: Clusters,
    clock: SharedClock,
    gauges: [GaugeVec; 3],
    /// The namespaces that the gauges have now.
    exported: BTreeSet<String>,
}

impl WatermarkPoller {
    /// Starts the job that updates the gauges.
    pub fn export_metrics(self, metrics: &Metrics, jobs: &Jobs) {
        let gauges = [
            metrics.float_gauges(
                "meridian_namespace_loss_window_seconds",
                "On a standby, the period whose writes a forced failover may lose, apart from dead letters. -1 means unknown.",
                &["namespace"],
            ),
            metrics.float_gauges(
                "meridian_namespace_replication_lag_seconds",
                "On a standby, the lag when the active cluster last responded. -1 means unknown.",
                &["namespace"],
            ),
            metrics.float_gauges(
                "meridian_namespace_writes_at_risk",
                "On a standby, the estimated missing writes if the active cluster stopped after its last response. -1 means unknown.",
                &["namespace"],
            ),
        ];
        jobs.spawn(move || WatermarkMetrics {
            store: self.store.clone(),
            registry: self.registry.clone(),
            clusters: self.remotes.clusters().clone(),
            clock: self.clock.clone(),
            gauges: gauges.clone(),
            exported: BTreeSet::new(),
        });
    }
}

impl Job for WatermarkMetrics {
    const NAME: &'static str = "watermark-metrics";

    async fn run(&mut self, run: &Run) -> Next {
        let values = self.read_gauges(run).await;
        for (index, gauge) in self.gauges.iter().enumerate() {
            for name in self
                .exported
                .iter()
                .filter(|name| !values.contains_key(*name))
            {
                // This fails only if the series does not exist.
                let _ = gauge.remove_label_values(&[name]);
            }
            for (name, values) in &values {
                gauge.with_label_values(&[name]).set(values[index]);
            }
        }
        self.exported = values.into_keys().collect();
        Next::After(INTERVAL)
    }
}

impl WatermarkMetrics {
    async fn read_gauges(&self, run: &Run) -> BTreeMap<String, [f64; 3]> {
        let clusters = &self.clusters;
        let own = clusters.current_name();
        let mut values = BTreeMap::new();
        for source in clusters.remotes() {
            // A failed read is reported as unknown.
            let stored = self.store.read(clusters, &source.name).await;
            let stored = stored.inspect_err(|error| run.failed(error)).ok().flatten();
            let now = Timestamp::from_nanos(self.clock.now_nanos());
            for namespace in self.registry.all() {
                if namespace.active_cluster == source.name && namespace.clusters.contains(&own) {
                    let known = stored
                        .as_ref()
                        .filter(|_| !namespace.is_partial() && !namespace.is_held_since_restore())
                        .and_then(|stored| {
                            gauge_values(&store::window(
                                stored,
                                namespace.id.as_str(),
                                namespace.failover_version.get(),
                                now,
                            )?)
                        });
                    values.insert(namespace.name.to_string(), known.unwrap_or([UNKNOWN; 3]));
                }
            }
        }
        values
    }
}

fn gauge_values(window: &LossWindow) -> Option<[f64; 3]> {
    let lag =
        time::from_proto(&window.last_heard?).since(time::from_proto(&window.complete_through?));
    let length = time::duration_from_proto(window.length.as_ref());
    Some([
        length.as_secs_f64(),
        lag.as_secs_f64(),
        window.estimated_writes as f64,
    ])
}
