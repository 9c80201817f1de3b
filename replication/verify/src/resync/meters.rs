//! What the comparisons of this host have found, as metrics: the sums over its namespaces, for each remote cluster.

use cluster_runtime::Metrics;
use prometheus::{GaugeVec, IntCounterVec, IntGaugeVec};

use crate::completeness::{Repaired, Runs};

/// What is known of a namespace in one cluster.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Known {
    /// By the last comparison that came to its end.
    pub whole: Option<Repaired>,
    /// By the one under way, or one that was interrupted.
    pub so_far: Repaired,
}

pub(super) struct Meters {
    pub sent: IntCounterVec,
    pub replaced: IntCounterVec,
    pub age: GaugeVec,
    pub differing: IntGaugeVec,
    runs: IntGaugeVec,
    lacking: IntGaugeVec,
    incomplete: IntGaugeVec,
}

impl Known {
    /// The better informed of the two: a comparison that finds more lacking than the one before tells so at once.
    pub fn best(&self) -> Repaired {
        let whole = self
            .whole
            .filter(|whole| whole.lacking.all() >= self.so_far.lacking.all());
        whole.unwrap_or(self.so_far)
    }
}

impl Meters {
    pub fn new(metrics: &Metrics) -> Self {
        Self {
            sent: metrics.counters(
                "meridian_resync_runs_sent_total",
                "Runs that were missing in a remote cluster and were resent.",
                &["remote_cluster"],
            ),
            replaced: metrics.counters(
                "meridian_verification_runs_replaced_total",
                "Damaged or diverged runs that were replaced with a remote cluster's copy.",
                &["remote_cluster"],
            ),
            age: metrics.float_gauges(
                "meridian_verification_age_seconds",
                "Age of the oldest verification result against a remote cluster. A namespace without a result counts from when this host began to verify it.",
                &["remote_cluster"],
            ),
            differing: metrics.gauges(
                "meridian_verification_differing_runs",
                "Runs that are damaged, or that still differ from a remote cluster after the replication lag has drained.",
                &["remote_cluster"],
            ),
            runs: metrics.gauges(
                "meridian_resync_compared_runs",
                "Open and closed runs that this host has compared with a remote cluster so far.",
                &["remote_cluster", "state"],
            ),
            lacking: metrics.gauges(
                "meridian_resync_lacking_runs",
                "Compared runs that are missing or behind in a remote cluster.",
                &["remote_cluster", "state"],
            ),
            incomplete: metrics.gauges(
                "meridian_resync_incomplete_namespaces",
                "Namespaces that have missing runs in a remote cluster, or that this host has not finished comparing.",
                &["remote_cluster"],
            ),
        }
    }

    /// Zeroes the gauges of a cluster that this host does not verify against.
    pub fn clear(&self, cluster: &str) {
        self.set(cluster, &[]);
        self.age.with_label_values(&[cluster]).set(0.0);
        self.differing.with_label_values(&[cluster]).set(0);
    }

    pub fn set(&self, cluster: &str, namespaces: &[Known]) {
        let sum = |gauges: &IntGaugeVec, of: fn(Repaired) -> Runs| {
            let each = || namespaces.iter().map(|known| of(known.best()));
            let gauge = |state| gauges.with_label_values(&[cluster, state]);
            gauge("open").set(each().map(|runs| runs.open).sum());
            gauge("closed").set(each().map(|runs| runs.closed).sum());
        };
        sum(&self.runs, |found| found.compared);
        sum(&self.lacking, |found| found.lacking);
        let is_incomplete = |known: &Known| known.whole.is_none() || known.best().lacking.all() > 0;
        let incomplete = namespaces
            .iter()
            .map(|known| i64::from(is_incomplete(known)));
        self.incomplete
            .with_label_values(&[cluster])
            .set(incomplete.sum());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(compared: i64, lacking: i64) -> Repaired {
        let runs = |closed| Runs {
            open: closed / 10,
            closed,
        };
        Repaired {
            compared: runs(compared),
            lacking: runs(lacking),
            sent: 0,
        }
    }

    #[test]
    fn only_a_whole_comparison_says_that_nothing_is_lacking() {
        let meters = Meters::new(&Metrics::new());
        let told = |whole, so_far| {
            meters.set("east", &[Known { whole, so_far }]);
            let of = |gauges: &IntGaugeVec, state| gauges.with_label_values(&["east", state]).get();
            let incomplete = meters.incomplete.with_label_values(&["east"]).get();
            [
                of(&meters.runs, "closed"),
                of(&meters.lacking, "closed"),
                of(&meters.lacking, "open"),
                incomplete,
            ]
        };
        assert_eq!(told(None, found(50, 0)), [50, 0, 0, 1]);
        assert_eq!(told(None, found(70, 20)), [70, 20, 2, 1]);
        assert_eq!(told(Some(found(100, 30)), found(50, 0)), [100, 30, 3, 1]);
        assert_eq!(told(Some(found(100, 0)), found(50, 0)), [100, 0, 0, 0]);
        assert_eq!(told(Some(found(100, 0)), found(50, 40)), [50, 40, 4, 1]);
    }
}
