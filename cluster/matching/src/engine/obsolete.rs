//! Drops obsolete tasks from the front of a backlog that no worker polls.
//!
//! Normally a poll finds out that a task is obsolete. Without polls, the tasks of runs that were
//! terminated, or that continued in another cluster, would count as backlog forever.

use std::{collections::BTreeSet, sync::Arc};

use cluster_runtime::TaskKind;
use proto_ids::FormatLevel;
use proto_messages::meridian::history::v1::CheckTaskRequest;
use tonic::{Code, Status};

use super::{Engine, unreadable};
use crate::queue::Queue;

impl Engine {
    /// Starts a check in the background, if one is due.
    pub(super) fn drop_obsolete(self: &Arc<Self>, queue: &Arc<Queue>) {
        if !queue.is_check_due() || queue.has_worker() || (self.format_level)() < FormatLevel::V6 {
            return;
        }
        let engine = self.clone();
        let queue = queue.clone();
        self.tasks.spawn(TaskKind::Background, "backlog-check", async move {
            let check = engine.check_first_tasks(&queue);
            if let Some(Err(error)) = engine.stopping().run_until_cancelled(check).await {
                tracing::debug!(task_queue = %queue.key.name, %error, "cannot check the backlog");
            }
        });
    }

    /// Continues until the first task of each priority is still needed.
    async fn check_first_tasks(&self, queue: &Arc<Queue>) -> Result<(), Status> {
        let mut needed = BTreeSet::new();
        while !queue.has_worker() {
            let mut first = queue.tasks_to_check().into_iter();
            let Some((position, task)) = first.find(|(at, _)| !needed.contains(at)) else {
                break;
            };
            let request = CheckTaskRequest {
                namespace_id: queue.key.namespace_id.to_string(),
                execution: task.execution.clone(),
                scheduled_event_id: task.scheduled_event_id,
                range_id: task.range_id,
            };
            match self.history.check_task(request).await {
                Ok(_) => {
                    needed.insert(position);
                }
                Err(status) if status.code() == Code::NotFound => queue.discard(position, &task),
                Err(status) => return Err(status),
            }
            queue
                .refill(self.store.as_ref())
                .await
                .map_err(unreadable)?;
        }
        Ok(())
    }
}
