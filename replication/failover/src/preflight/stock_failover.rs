//! Whether a stock `UpdateNamespace` may hand a namespace to another cluster. Pure.
//!
//! That call has no way to accept a loss, and tools send it to correct what they take for drift.

use cluster_runtime::terminal::shell_option;
use proto_failover::meridian::failover::v1::{CheckResult, CheckStatus, PreflightReport};

use super::{
    evidence::TARGET_DATABASE,
    names::{BACKFILL, DURABILITY, LAG, RUNS, STREAMS, TARGET_CLUSTER, TARGET_SERVICES},
};

/// The checks which show that the target is up.
const TARGET_IS_UP: [&str; 4] = [TARGET_CLUSTER, TARGET_DATABASE, TARGET_SERVICES, BACKFILL];

/// Returns why the call is refused, with the remedy.
pub(crate) fn refusal(report: &PreflightReport, is_synchronous: bool) -> Option<String> {
    let has_every_write: &[&str] = if is_synchronous {
        &[DURABILITY]
    } else {
        &[STREAMS, LAG, RUNS]
    };
    let find = |name: &str| report.checks.iter().find(|check| check.name == name);
    let passes = |check: &CheckResult| check.status() == CheckStatus::Pass;
    let mut required = TARGET_IS_UP.iter().chain(has_every_write);
    let failed = required.find(|name| !find(name).is_some_and(passes))?;
    let cause = find(failed).map_or("it has no result", |check| &check.detail);
    let target = &report.target_cluster;
    Some(format!(
        "cluster {target} may be down or missing writes of namespace {}, so {} stays active \
         (check {failed}: {cause}). To force the failover, run `meridian namespace failover {} {}`",
        report.namespace,
        report.active_cluster,
        shell_option("--namespace", &report.namespace),
        shell_option("--to", target),
    ))
}
