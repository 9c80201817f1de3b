//! Reports paused replication in the status, in preflight and in the log.

use std::{collections::BTreeMap, time::Duration};

use cluster_runtime::{TaskKind, Tasks};
use namespaces::replication_pause;
use proto_failover::meridian::failover::v1::Severity;
use proto_ids::Timestamp;
use replication_failover::{Finding, TargetCheck};

use super::context::NodeContext;

/// Warnings travel in response headers, which are small.
const WARNINGS_MAX: usize = 5;

const LOG_INTERVAL: Duration = Duration::from_secs(1);

const REMEDY: &str = "Wait until then, or set the key to the current time as a cluster admin";

impl NodeContext {
    /// The preflight check that fails while a namespace's replication is paused.
    pub(super) fn pause_check(&self) -> TargetCheck {
        let clock = self.env.clock.clone();
        Box::new(move |namespace, _| {
            let paused =
                replication_pause::describe(&namespace, Timestamp::from_nanos(clock.now_nanos()));
            let finding = paused.map(|text| Finding::fail(text, REMEDY));
            let result = finding.map(|f| f.into_result("replication-pause", Severity::Warning));
            Box::pin(std::future::ready(result))
        })
    }

    /// Logs when a pause begins, changes or ends, until `tasks` stops.
    pub(super) fn log_pauses(&self, tasks: &Tasks) {
        let (registry, clock) = (self.registry.clone(), self.env.clock.clone());
        let beat = tasks.beat();
        tasks.spawn(TaskKind::Background, "replication-pauses", async move {
            let mut logged = BTreeMap::new();
            loop {
                let now = Timestamp::from_nanos(clock.now_nanos());
                let all = registry.all().into_iter();
                let paused: BTreeMap<_, _> = all
                    .filter_map(|n| {
                        replication_pause::describe(&n, now).map(|text| (n.name.clone(), text))
                    })
                    .collect();
                for (namespace, detail) in &paused {
                    if logged.remove(namespace).as_ref() != Some(detail) {
                        tracing::warn!(%namespace, detail, "replication is paused");
                    }
                }
                for namespace in logged.keys() {
                    tracing::info!(%namespace, "the replication pause has ended");
                }
                logged = paused;
                beat.sleep(LOG_INTERVAL).await;
            }
        });
    }

    /// Returns a function that lists a status line for each paused namespace.
    pub(super) fn pause_warnings(&self) -> impl Fn() -> Vec<String> + Send + Sync + use<> {
        let (registry, clock) = (self.registry.clone(), self.env.clock.clone());
        move || {
            let (all, now) = (registry.all(), Timestamp::from_nanos(clock.now_nanos()));
            let mut lines: Vec<_> = all
                .iter()
                .filter_map(|n| replication_pause::describe(n, now))
                .collect();
            if WARNINGS_MAX < lines.len() {
                let more = lines.drain(WARNINGS_MAX..).len();
                lines.push(format!("replication is paused in {more} more namespaces"));
            }
            lines
        }
    }
}
