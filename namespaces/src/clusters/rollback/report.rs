//! Describes a recovery to operators: its state, the paused namespaces and the next command.

use cluster_runtime::terminal::shell_option;
use proto_ids::ClusterName;
use proto_replication::meridian::replication::v1::DatabaseRecovery;

use super::state::Stage;
use crate::{clusters::ClusterInfo, namespace::Namespace};

impl ClusterInfo {
    /// Describes this cluster's recovery as it affects `namespaces`. Returns `None` if the cluster
    /// has recovered and none of them is paused.
    pub fn recovery<'a>(
        &self,
        namespaces: impl IntoIterator<Item = &'a Namespace>,
    ) -> Option<DatabaseRecovery> {
        let (here, pending) = (&self.name, self.pending_rollback());
        let paused = namespaces.into_iter().filter(|n| n.is_paused_in(here));
        let paused: Vec<_> = paused.collect();
        let obstacle = pending.map_or("", |rollback| &rollback.obstacle);
        let (state, mut next) = match pending.map(|rollback| rollback.stage) {
            None => (
                "waiting-for-failover",
                fail_over_to_peer(here, paused.first()?),
            ),
            Some(Stage::Stale) => (
                "stale",
                format!(
                    " The database is stale: {obstacle}. Stop {here}, run `meridian schema \
                     restored --config FILE`, then restart it."
                ),
            ),
            Some(_) if obstacle.is_empty() => ("recovering", String::new()),
            Some(_) => (
                "waiting-for-peers",
                format!(" Cluster {obstacle}: restore the link, or remove that cluster."),
            ),
        };
        let pause = match paused.as_slice() {
            [] => String::new(),
            [one] => format!(" Writes to namespace {} are paused there.", one.name),
            many => format!(" Writes to {} namespaces are paused there.", many.len()),
        };
        if let Some(first) = paused.first() {
            next += &format!(
                " To resume on this database without waiting, run `{} --accept-unknown` against {here}.",
                failover_command(first, here)
            );
        }
        // Releases before 0.4.0 recorded no rollback for a declared restore.
        let evidence =
            (self.rollback.as_ref()).map_or("it was restored from a backup", |r| &r.evidence);
        Some(DatabaseRecovery {
            state: state.to_owned(),
            paused_namespaces: paused.iter().map(|n| n.name.to_string()).collect(),
            description: format!(
                "the database of cluster {here} went back in time ({evidence}); state: \
                 {state}.{pause}{next} See docs/runbooks/restored-database.md"
            ),
        })
    }
}

fn fail_over_to_peer(here: &ClusterName, namespace: &Namespace) -> String {
    let peer = namespace.clusters.iter().find(|cluster| *cluster != here);
    peer.map_or_else(String::new, |peer| {
        let command = failover_command(namespace, peer);
        format!(" If {peer} has the newest data, run `{command}` against {peer}.")
    })
}

fn failover_command(namespace: &Namespace, to: &ClusterName) -> String {
    format!(
        "meridian namespace failover {} {}",
        shell_option("--namespace", namespace.name.as_str()),
        shell_option("--to", to.as_str())
    )
}
