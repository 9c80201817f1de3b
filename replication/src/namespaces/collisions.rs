//! Waits briefly for the deletion that frees the name of a fetched namespace.
//!
//! History tasks of a new namespace can overtake the deletion of its predecessor. A collision can
//! also be permanent, so only its first seconds delay tasks. Later tasks go to the DLQ immediately.

use std::{collections::BTreeMap, time::Duration};

use namespaces::{Changed, Manager, Refusal};
use parking_lot::Mutex;
use proto_ids::ClusterName;
use proto_replication::temporal::server::api::replication::v1::NamespaceTaskAttributes;
use tokio::time::Instant;

/// How long after its first occurrence a collision is retried.
const GRACE: Duration = Duration::from_secs(5);
const RETRY_EVERY: Duration = Duration::from_millis(250);
/// The number of collisions that are remembered. Further collisions are not retried.
const COLLISIONS_MAX: usize = 1_000;

/// The end of each collision's grace period, by the id of the rejected namespace.
#[derive(Default)]
pub(super) struct Collisions(Mutex<BTreeMap<String, Instant>>);

impl Collisions {
    /// Merges the message, and retries a name collision during its grace period.
    pub(super) async fn merge(
        &self,
        manager: &Manager,
        source: &ClusterName,
        task: &NamespaceTaskAttributes,
    ) -> Result<Changed, Refusal> {
        loop {
            let merged = manager.merge(source, task).await;
            if merged.is_ok() {
                self.0.lock().remove(&task.id);
            }
            if !matches!(merged, Err(Refusal::Collision { .. })) || !self.is_recent(&task.id) {
                return merged;
            }
            tokio::time::sleep(RETRY_EVERY).await;
        }
    }

    fn is_recent(&self, id: &str) -> bool {
        let (mut ends, now) = (self.0.lock(), Instant::now());
        if ends.len() < COLLISIONS_MAX {
            ends.entry(id.to_owned()).or_insert(now + GRACE);
        }
        ends.get(id).is_some_and(|end| now < *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lasting_collision_delays_no_further_task() {
        let collisions = Collisions::default();
        assert!(collisions.is_recent("first"));
        tokio::time::sleep(GRACE).await;
        assert!(!collisions.is_recent("first"));
        assert!(collisions.is_recent("second"));
    }
}
