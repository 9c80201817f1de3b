//! Returns the workflow tasks of a stopped worker's sticky queue to history, which dispatches them
//! again. A task that cannot be returned is recovered by its schedule-to-start timeout.

use cluster_runtime::TaskKind;
use futures::{StreamExt, stream};
use proto_messages::meridian::history::v1::ResetStickyTaskQueueRequest;

use super::Engine;
use crate::queue::Queue;

/// Concurrent calls to history for one queue.
const CONCURRENCY: usize = 16;

impl Engine {
    /// Returns the queue's tasks in the background, if its worker has shut down.
    pub(crate) fn return_sticky_tasks(&self, queue: &Queue) {
        if !queue.has_stopped_worker() {
            return;
        }
        let tasks = queue.take_sticky_tasks();
        if tasks.is_empty() {
            return;
        }
        let history = self.history.clone();
        self.tasks
            .spawn(TaskKind::Background, "return-sticky-tasks", async move {
                let calls = stream::iter(tasks).for_each_concurrent(CONCURRENCY, |task| {
                    let history = history.clone();
                    let request = ResetStickyTaskQueueRequest {
                        namespace_id: task.request.namespace_id,
                        execution: task.request.execution,
                    };
                    async move {
                        if let Err(error) = history.reset_sticky_task_queue(request).await {
                            tracing::debug!(%error, "cannot return a sticky task to history");
                        }
                    }
                });
                calls.await;
            });
    }
}
