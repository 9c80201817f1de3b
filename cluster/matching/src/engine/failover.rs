//! Restores the order of a backlog after its namespace has moved to this cluster.

use std::{sync::Arc, time::Duration};

use cluster_runtime::TaskKind;
use proto_ids::{FormatLevel, maps::HashMap};
use tokio::time::{sleep, timeout};

use super::Engine;
use crate::queue::Queue;

/// How often a paused queue checks whether its inherited tasks are in order.
const RESUME_INTERVAL: Duration = Duration::from_millis(25);
/// New tasks wait this long for the current turn to be found.
const TURN_SEARCH_MAX: Duration = Duration::from_secs(1);

impl Engine {
    /// Gives the inherited tasks their turns as soon as all have arrived, and then ends the pause.
    pub(super) fn order_inherited(self: &Arc<Self>, queue: &Arc<Queue>) {
        let engine = self.clone();
        let queue = queue.clone();
        self.tasks
            .spawn(TaskKind::Background, "backlog-order", async move {
                while !queue.resume_if_ordered() {
                    sleep(RESUME_INTERVAL).await;
                    engine.reroute(&queue, &mut HashMap::default());
                }
            });
    }

    /// Drops the first stored tasks if another cluster has run them, once for each failover.
    ///
    /// A new fairness key begins at the turn of the first stored task. It would otherwise get every
    /// turn that the other cluster has served.
    pub(super) async fn find_current_turn(&self, queue: &Arc<Queue>) {
        let Some(namespace) = self.registry.by_id(&queue.key.namespace_id) else {
            return;
        };
        if !namespace.is_replicated() || (self.format_level)() < FormatLevel::V6 {
            return;
        }
        let mut found_under = queue.turn_found_under.lock().await;
        if *found_under != namespace.failover_version {
            // Only fairness depends on this, so a failure must not hold up the queue.
            let _ = timeout(TURN_SEARCH_MAX, self.check_first_tasks(queue)).await;
            *found_under = namespace.failover_version;
        }
    }
}
