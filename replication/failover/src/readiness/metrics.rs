//! Exports the readiness of each namespace, from the frontend that the hash ring selects.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cluster_membership::{Membership, Role};
use cluster_runtime::Metrics;
use proto_failover::meridian::failover::v1::Verdict;

use crate::context::FailoverDeps;

const INTERVAL: Duration = Duration::from_secs(10);
const LABELS: [&str; 2] = ["namespace", "standby"];

pub(crate) async fn export(deps: Arc<FailoverDeps>, membership: Membership, metrics: Metrics) {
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
    let mut exported = BTreeSet::<[String; 2]>::new();
    loop {
        tokio::time::sleep(INTERVAL).await;
        let ring = membership.ring(Role::Frontend);
        let is_owner = ring
            .owner("readiness")
            .is_some_and(|owner| membership.is_me(owner));
        sync_phase.reset();
        for namespace in deps.services().registry.synchronous().values() {
            let is_exported = is_owner && deps.is_here(&namespace.active_cluster);
            if let Some(sync) = namespace.synchronous().filter(|_| is_exported) {
                (sync_phase.with_label_values(&[namespace.name.as_str()])).set(sync.phase as i64);
            }
        }
        let all = match is_owner && !deps.cluster().clusters.remotes().is_empty() {
            true => super::assess(&deps, None).await.namespaces,
            false => Vec::new(),
        };
        let mut current = BTreeSet::new();
        for one in all
            .into_iter()
            .filter(|one| !one.standby_cluster.is_empty())
        {
            let labels = [one.namespace.clone(), one.standby_cluster.clone()];
            ready
                .with_label_values(&labels)
                .set((one.verdict() == Verdict::Go).into());
            state.with_label_values(&labels).set(one.state.into());
            current.insert(labels);
        }
        for labels in exported.difference(&current) {
            // These fail only if the series does not exist.
            let _ = ready.remove_label_values(labels);
            let _ = state.remove_label_values(labels);
        }
        exported = current;
    }
}
