//! Which namespaces can move to a cluster, and which stay behind.

use proto_failover::meridian::failover::v1::PlanStep;

use crate::{connect::Server, namespaces};

/// Each cluster has its own, which never moves.
const SYSTEM_NAMESPACE: &str = "temporal-system";

/// Returns the steps of the namespaces that are replicated to `to`, and the names of the others.
/// An empty `from` selects every cluster but `to`.
pub(crate) async fn select(
    server: &Server,
    from: &str,
    to: &str,
) -> anyhow::Result<(Vec<PlanStep>, Vec<String>)> {
    let (mut steps, mut not_replicated) = (Vec::new(), Vec::new());
    for namespace in namespaces::all(server).await? {
        let name = namespace.namespace_info.unwrap_or_default().name;
        let replication = namespace.replication_config.unwrap_or_default();
        let active = replication.active_cluster_name;
        if active == to || !["", &active].contains(&from) || name == SYSTEM_NAMESPACE {
            continue;
        }
        match replication.clusters.iter().any(|c| c.cluster_name == to) {
            true => steps.push(PlanStep {
                namespace: name,
                source_cluster: active,
                source_version: namespace.failover_version,
                ..Default::default()
            }),
            false => not_replicated.push(name),
        }
    }
    Ok((steps, not_replicated))
}

/// The line that names the namespaces that stay behind.
pub(crate) fn left_behind(names: &[String], from: &str, to: &str) -> Option<String> {
    let from = if from.is_empty() {
        "their clusters"
    } else {
        from
    };
    (!names.is_empty()).then(|| {
        format!(
            "not replicated to {to}, so still in {from}: {}",
            names.join(", ")
        )
    })
}

/// A cluster does not disclose its local namespaces to its peers.
pub(crate) fn unlisted(here: &str, from: &str) -> String {
    format!(
        "{here} cannot list the namespaces that exist only in {from}, and they stay there. To see \
         them, run `meridian readiness` with --address set to a frontend of {from}"
    )
}
