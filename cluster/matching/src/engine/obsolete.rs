//! Drops obsolete tasks from a backlog that no worker polls, or that a concurrency limit holds up.
//!
//! Normally a poll finds out that a task is obsolete. Without polls, the tasks of runs that were
//! terminated, or that continued in another cluster, would count as backlog forever.

use std::{collections::BTreeSet, sync::Arc};

use cluster_runtime::TaskKind;
use proto_ids::FormatLevel;
use proto_messages::meridian::{history::v1::CheckTaskRequest, matching::v1::AddTaskRequest};
use tonic::{Code, Status};

use super::{Engine, unreadable};
use crate::{queue::Queue, task::priority};

/// One check continues the pass until it has found this many tasks that are still needed.
const NEEDED_MAX: usize = 250;

impl Engine {
    /// Starts a check in the background, if one is due.
    pub(super) fn drop_obsolete(self: &Arc<Self>, queue: &Arc<Queue>) {
        if !queue.is_check_due()
            || queue.is_drained_by_polls()
            || (self.format_level)() < FormatLevel::V6
        {
            return;
        }
        let engine = self.clone();
        let queue = queue.clone();
        self.tasks.spawn(TaskKind::Background, "backlog-check", async move {
            let check = async {
                engine.check_first_tasks(&queue).await?;
                engine.continue_pass(&queue).await
            };
            if let Some(Err(error)) = engine.stopping().run_until_cancelled(check).await {
                tracing::debug!(task_queue = %queue.key.name, %error, "cannot check the backlog");
            }
        });
    }

    /// Continues until the first task of each priority is still needed.
    pub(super) async fn check_first_tasks(&self, queue: &Arc<Queue>) -> Result<(), Status> {
        let mut needed = BTreeSet::new();
        loop {
            let mut first = queue.tasks_to_check().into_iter();
            let Some((position, task)) = first.find(|(_, task)| !needed.contains(&priority(task)))
            else {
                break;
            };
            if self.is_needed(queue, &task).await? {
                needed.insert(priority(&task));
            } else {
                queue.discard(position, &task);
            }
            queue
                .refill(self.store.as_ref())
                .await
                .map_err(unreadable)?;
        }
        Ok(())
    }

    /// Finds the obsolete tasks behind the first ones.
    async fn continue_pass(&self, queue: &Arc<Queue>) -> Result<(), Status> {
        let namespace = self.registry.by_id(&queue.key.namespace_id);
        let version = namespace.map(|namespace| namespace.failover_version);
        let mut next = queue.resume_pass(version.unwrap_or_default());
        let mut needed = 0;
        while let Some(from) = next {
            let page = queue
                .read_waiting(self.store.as_ref(), from)
                .await
                .map_err(unreadable)?;
            for (position, task) in page.tasks {
                queue.advance_pass(Some(position));
                if needed == NEEDED_MAX || queue.is_drained_by_polls() {
                    return Ok(());
                }
                if self.is_needed(queue, &task).await? {
                    needed += 1;
                } else {
                    queue.discard(position, &task);
                }
            }
            next = page.next;
        }
        queue.advance_pass(None);
        Ok(())
    }

    async fn is_needed(&self, queue: &Queue, task: &AddTaskRequest) -> Result<bool, Status> {
        let request = CheckTaskRequest {
            namespace_id: queue.key.namespace_id.to_string(),
            execution: task.execution.clone(),
            scheduled_event_id: task.scheduled_event_id,
            range_id: task.range_id,
            attempt: task.attempt,
            stamp: task.stamp,
            priority: task.priority.clone(),
        };
        match self.history.check_task(request).await {
            Ok(_) => Ok(true),
            Err(status) if status.code() == Code::NotFound => Ok(false),
            Err(status) => Err(status),
        }
    }
}
