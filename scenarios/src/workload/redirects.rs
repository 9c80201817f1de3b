//! Points the clients of a cluster that does not have the namespace at one that does, as an operator
//! must when a namespace moves.

use std::time::Duration;

use futures::future::join_all;
use scenarios_load::client::Client;
use tokio_util::sync::CancellationToken;
use tonic::Code;

use super::{QUEUE, Side};
use crate::world;

const LOOK_EVERY: Duration = Duration::from_millis(200);

pub(super) struct Redirects {
    clusters: Vec<Side>,
    /// The same clusters, for the clients.
    pub sides: Vec<Side>,
    has_namespace: Vec<bool>,
}

impl Redirects {
    pub async fn new(clusters: &[Side]) -> anyhow::Result<Self> {
        let detached = |side: &Side| {
            let connections = side.client.connections().detached()?;
            anyhow::Ok(Side {
                client: Client::new(connections, &side.namespace(), QUEUE),
                ..side.clone()
            })
        };
        let mut redirects = Self {
            sides: clusters.iter().map(detached).collect::<Result<_, _>>()?,
            has_namespace: vec![false; clusters.len()],
            clusters: clusters.to_vec(),
        };
        redirects.update().await;
        Ok(redirects)
    }

    pub async fn run(mut self, stop: CancellationToken) {
        let mut every = tokio::time::interval(LOOK_EVERY);
        while stop.run_until_cancelled(every.tick()).await.is_some() {
            self.update().await;
        }
    }

    async fn update(&mut self) {
        let found = join_all(self.clusters.iter().map(has_namespace)).await;
        for (known, found) in self.has_namespace.iter_mut().zip(found) {
            *known = found.unwrap_or(*known);
        }
        let count = self.clusters.len();
        for (own, side) in self.sides.iter().enumerate() {
            // Two on is the same place in the other pair.
            let mut candidates = [0, 2, 1, 3].into_iter().map(|ahead| (own + ahead) % count);
            let chosen = candidates.find(|at| self.has_namespace[*at]).unwrap_or(own);
            (side.client.connections()).redirect(self.clusters[chosen].client.connections());
        }
    }
}

/// Returns `None` if the cluster does not respond.
async fn has_namespace(side: &Side) -> Option<bool> {
    match tokio::time::timeout(LOOK_EVERY, world::describe(&side.client))
        .await
        .ok()?
    {
        Ok(found) => {
            let clusters = found.replication_config.unwrap_or_default().clusters;
            Some(clusters.iter().any(|it| it.cluster_name == side.cluster))
        }
        Err(status) => (status.code() == Code::NotFound).then_some(false),
    }
}
