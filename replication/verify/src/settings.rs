//! The live settings of the verification.

use std::time::Duration;

use cluster_runtime::{Key, Settings};

pub(crate) static RUNS_PER_SECOND: Key<u32> = Key::new(
    "worker.resyncRunsPerSecond",
    1_000,
    "Missing runs per second that are resent to a cluster; twice as many are compared. If unset, backfills and passes use the default for each history host. 0 disables resending, and replacing the damaged copies that verification finds.",
);

pub(crate) static PASS_INTERVAL: Key<Duration> = Key::new(
    "worker.resyncInterval",
    Duration::from_secs(3_600),
    "How often all runs are compared with another cluster and their stored bytes are checked. The interval grows if a pass takes longer. 0 means the default.",
).default_if_zero();

pub(crate) static ROUND_INTERVAL: Key<Duration> = Key::new(
    "worker.verificationInterval",
    Duration::from_secs(2),
    "How often the runs that changed are compared with another cluster. Values above 30 s count as 30 s. 0 means the default.",
).default_if_zero();

pub(crate) static SCRUB_RUNS_PER_SECOND: Key<u32> = Key::new(
    "worker.verificationRunsPerSecond",
    20,
    "Runs per second and remote cluster that the periodic full pass checks. If unset, the default applies to each history host. 0 means the default.",
)
.default_if_zero();

pub(crate) static REPLACEMENTS_PER_MINUTE: Key<u32> = Key::new(
    "worker.verificationRepairsPerMinute",
    60,
    "Damaged or diverged standby copies per minute that are replaced from the active cluster. 0 disables replacing.",
);

pub(crate) static MIN_RUNS: Key<u32> = Key::new(
    "system.verificationMinRuns",
    2_000,
    "Number of runs, in all namespaces shared with the target, from which status, switchover and failover start from the stored verification result. With fewer runs and fewer shards, they compare the whole namespace.",
)
.per_namespace();

/// Returns the cluster's rate. The default is for each history host, and a configured value for all
/// of them together.
pub(crate) fn cluster_rate(settings: &Settings, key: &'static Key<u32>, hosts: usize) -> u32 {
    let hosts = u32::try_from(hosts).unwrap_or(u32::MAX);
    match settings.is_set(key) {
        true => settings.get(key),
        false => key.default().saturating_mul(hosts),
    }
}
