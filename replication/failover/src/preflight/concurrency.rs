//! The target's check that the attempts of lost workers cannot block a limited task queue.

use cluster_runtime::terminal::{counted, shell_option};
use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{CheckResult, Severity};

use super::finding::Finding;

/// Returns `None` if the namespace has no concurrency limit.
pub(super) fn check(namespace: &Namespace) -> Option<CheckResult> {
    let limited = namespace.limited_task_queues();
    let which = match (limited.first()?, limited.len()) {
        (name, 1) => format!("task queue {name}"),
        (name, count) => format!("{}, such as {name}", counted(count, "task queue")),
    };
    let finding = match namespace.reconnect_timeout() {
        Some(timeout) => Finding::pass(format!(
            "lost workers free their slots {} s after a takeover",
            timeout.duration.as_secs_f64()
        )),
        None => Finding::fail(
            format!(
                "after a takeover, the attempts of lost workers keep their slots in {which} until \
                 their heartbeat or start-to-close timeout"
            ),
            format!(
                "Run `meridian namespace update {} --worker-reconnect-timeout 30s`",
                shell_option("--namespace", namespace.name.as_str())
            ),
        ),
    };
    Some(finding.into_result("concurrency-limits", Severity::Warning))
}
