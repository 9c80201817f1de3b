//! The job that exports the status as a gauge, so that the alert and `meridian auto status` agree.

use std::{sync::Arc, time::Duration};

use cluster_jobs::{Job, Jobs, Next, Run, changed};
use cluster_runtime::Metrics;
use prometheus::IntGauge;
use tokio::sync::watch;

use super::{
    deps::{AutomaticDeps, RING_KEY},
    status::{Assessment, READ_TIMEOUT},
};

const INTERVAL: Duration = Duration::from_secs(5);

struct StatusGauge {
    deps: Arc<AutomaticDeps>,
    namespace_changes: watch::Receiver<u64>,
    unarmed: IntGauge,
}

pub(super) fn start(deps: Arc<AutomaticDeps>, metrics: &Metrics, jobs: &Jobs) {
    let unarmed = metrics.gauge(
        "meridian_automatic_failover_unarmed_namespaces",
        "Namespaces with automatic failover whose standby could not take over now.",
    );
    jobs.spawn(move || StatusGauge {
        deps: deps.clone(),
        namespace_changes: deps.registry.watch(),
        unarmed: unarmed.clone(),
    });
}

impl Job for StatusGauge {
    const NAME: &'static str = "automatic-failover-metrics";
    const RING_KEY: Option<&'static str> = Some(RING_KEY);

    async fn run(&mut self, _: &Run) -> Next {
        if self.deps.members().is_empty() {
            self.unarmed.set(0);
            return Next::WhenWoken;
        }
        let assessment = Box::pin(Assessment::take(&self.deps, None, READ_TIMEOUT)).await;
        let unarmed = assessment.count_unarmed();
        self.unarmed.set(i64::try_from(unarmed).unwrap_or(i64::MAX));
        Next::After(INTERVAL)
    }

    async fn woken(&mut self) {
        changed(&mut self.namespace_changes).await;
    }

    fn not_elected(&mut self) {
        self.unarmed.set(0);
    }
}
