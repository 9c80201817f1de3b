//! Brings this cluster's namespace records up to date with a peer's, for callers that must know
//! when that is done.

use std::sync::Arc;

use futures::future::try_join_all;
use namespaces::{Namespace, Refusal};
use proto_ids::{ClusterName, NamespaceId};
use proto_replication::temporal::server::api::replication::v1::replication_task::Attributes;
use tonic::Status;

use super::{Pull, Refreshed, Refresher, UNKNOWN, fetch};

/// Namespaces that are fetched concurrently.
const PARALLEL: usize = 16;
/// Bounds the work for a peer whose queue never ends.
const PAGES_MAX: usize = 1_000;

impl Refresher {
    /// Refreshes those of the namespaces that are replicated to `source`, and returns the ones
    /// that it has.
    pub(crate) async fn refresh_all(
        &self,
        source: &ClusterName,
        namespaces: &[Arc<Namespace>],
    ) -> Result<Vec<NamespaceId>, Status> {
        let shared = namespaces.iter().filter(|n| n.lives_in(source));
        let ids: Vec<_> = shared.map(|namespace| namespace.id.clone()).collect();
        let mut known = Vec::new();
        for ids in ids.chunks(PARALLEL) {
            let results = try_join_all(ids.iter().map(|id| self.refresh(source, id))).await?;
            let found = ids
                .iter()
                .zip(results)
                .filter(|(_, r)| *r == Refreshed::Known);
            known.extend(found.map(|(id, _)| id.clone()));
        }
        Ok(known)
    }

    /// Merges the messages that this cluster has not acknowledged. Acknowledging them, and moving
    /// rejected messages to the dead-letter queue, is left to the pull loop.
    pub(crate) async fn merge_queued(&self, source: &ClusterName) -> Result<(), Status> {
        let mut retrieved = UNKNOWN;
        for _ in 0..PAGES_MAX {
            let page = fetch(&self.remotes, source, Pull::Peek(retrieved)).await?;
            for task in &page.replication_tasks {
                if let Some(Attributes::NamespaceTaskAttributes(message)) = &task.attributes
                    && let Err(error @ (Refusal::Store(_) | Refusal::Contended)) =
                        self.manager.merge(source, message).await
                {
                    return Err(Status::unavailable(error.to_string()));
                }
            }
            if !page.has_more || page.last_retrieved_message_id <= retrieved {
                return Ok(());
            }
            retrieved = page.last_retrieved_message_id;
        }
        Err(Status::unavailable(format!(
            "cluster {source} has more than {PAGES_MAX} pages of namespace changes"
        )))
    }
}
