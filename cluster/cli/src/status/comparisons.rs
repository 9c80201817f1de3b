//! The comparisons of `meridian replication status`. They run concurrently under one deadline.

use std::{cell::RefCell, collections::BTreeSet, time::Duration};

use futures::{StreamExt, future::join_all, stream};
use proto_ids::FormatLevel;
use tokio::time::{Instant, timeout_at};

use super::Held;
use crate::{
    completeness::{self, Found},
    connect::Server,
    namespaces::{self, view},
    output,
};

/// A comparison mostly waits for round trips between clusters, so many can run concurrently.
const CONCURRENT_NAMESPACES: usize = 256;
/// Before level 4, a shard serves this many comparisons in all.
const CONCURRENT_NAMESPACES_V3: usize = 64;

/// A global namespace that is replicated to the addressed cluster.
pub(super) struct ReplicatedNamespace {
    pub name: String,
    pub active: String,
    /// The clusters other than the addressed one.
    others: Vec<String>,
}

/// Compares namespaces of the cluster `here` with their other clusters.
pub(super) struct Comparisons<'a> {
    pub server: &'a Server,
    pub here: &'a str,
    /// The format level of `here`, if it is known.
    pub level: Option<FormatLevel>,
    /// Clusters that did not respond to the status request. They are not called again.
    pub unreachable: BTreeSet<String>,
    pub deadline: Instant,
    /// The value of `--timeout`, for messages.
    pub timeout: Duration,
}

pub(super) async fn list(server: &Server, here: &str) -> anyhow::Result<Vec<ReplicatedNamespace>> {
    let mut found = Vec::new();
    for namespace in namespaces::all(server).await? {
        let replication = namespace.replication_config.unwrap_or_default();
        let clusters = replication.clusters.into_iter().map(|c| c.cluster_name);
        let (own, others): (Vec<_>, Vec<_>) = clusters.partition(|cluster| cluster == here);
        if namespace.is_global_namespace && !own.is_empty() {
            found.push(ReplicatedNamespace {
                name: namespace.namespace_info.unwrap_or_default().name,
                active: replication.active_cluster_name,
                others,
            });
        }
    }
    Ok(found)
}

impl Comparisons<'_> {
    /// Returns the results in the order of `namespaces`.
    pub(super) async fn run(&self, namespaces: &[ReplicatedNamespace]) -> Vec<Held> {
        let silent = &RefCell::new(self.unreachable.clone());
        let each = stream::iter(namespaces.iter().enumerate()).map(|(at, namespace)| async move {
            let targets = self.targets(namespace, silent).await;
            let compared = targets.into_iter().map(|cluster| async move {
                Held {
                    namespace: namespace.name.clone(),
                    completeness: self.compare(&namespace.name, &cluster).await,
                    cluster,
                }
            });
            (at, join_all(compared).await)
        });
        let concurrency = match self.level >= Some(FormatLevel::V4) {
            true => CONCURRENT_NAMESPACES,
            false => CONCURRENT_NAMESPACES_V3,
        };
        let mut all: Vec<_> = each.buffer_unordered(concurrency).collect().await;
        all.sort_by_key(|(at, _)| *at);
        all.into_iter().flat_map(|(_, held)| held).collect()
    }

    /// The clusters that get missing runs from this one: all others if the namespace is active here,
    /// otherwise the active cluster if it is a partial replica. A cluster that does not respond is
    /// added to `silent`, and is not called for later namespaces.
    async fn targets(
        &self,
        namespace: &ReplicatedNamespace,
        silent: &RefCell<BTreeSet<String>>,
    ) -> Vec<String> {
        let active = &namespace.active;
        if active == self.here {
            return namespace.others.clone();
        }
        if silent.borrow().contains(active) {
            return Vec::new();
        }
        // The cluster may be partial, so the namespace is reported as not compared.
        if Instant::now() >= self.deadline {
            return vec![active.clone()];
        }
        match view::soon(self.server, &namespace.name, active).await {
            Some(view) if view.is_partial => return vec![active.clone()],
            Some(_) => {}
            None => silent.borrow_mut().extend([active.clone()]),
        }
        Vec::new()
    }

    async fn compare(&self, namespace: &str, cluster: &str) -> Found {
        if self.unreachable.contains(cluster) {
            return Found::unknown(format!("cluster {cluster} is unreachable"));
        }
        let timed_out = || {
            let timeout = output::span(self.timeout);
            Found::unknown(format!("not compared within {timeout}; raise --timeout"))
        };
        if Instant::now() >= self.deadline {
            return timed_out();
        }
        let request = completeness::question(namespace, Some(self.here), cluster);
        let compared = timeout_at(self.deadline, completeness::ask(self.server, request, None));
        compared.await.unwrap_or_else(|_| timed_out())
    }
}
