//! What has to hold once faults have stopped and all workflows have ended: queues are drained, their acknowledgement levels
//! have moved to the end, the rows behind them are trimmed, and all clusters agree.

use std::{collections::BTreeMap, time::Duration};

use cluster_server::is_dead_letters;
use proto_ids::{RunId, TaskId, Timestamp, WorkflowId};

use super::{Audited, Stored};

/// How long after its time a timer row may still be stored.
const OVERDUE: Duration = Duration::from_secs(2);

pub(super) async fn left(
    clusters: &[Audited<'_>],
    namespace: &str,
    now: Timestamp,
) -> anyhow::Result<Vec<String>> {
    let mut faults = Vec::new();
    let mut current: BTreeMap<WorkflowId, (RunId, &str)> = BTreeMap::new();
    for cluster in clusters {
        let here = cluster.name;
        let Some(stored) = Stored::read(*cluster, namespace).await? else {
            continue;
        };
        let left = stored.left_over(now).await?.into_iter();
        let left = left.chain(stored.wrong_digests().await?);
        faults.extend(left.map(|fault| format!("{here}: {fault}")));
        for (shard, part) in &stored.shards {
            for key in part.runs.iter().map(|run| &run.key) {
                let Some(run) = stored.current(*shard, key).await? else {
                    continue;
                };
                let workflow = &key.workflow_id;
                let (other, at) = current
                    .entry(workflow.clone())
                    .or_insert((run.clone(), here));
                if *other != run {
                    faults.push(format!(
                        "{workflow}: the current run is {run} in {here} and {other} in {at}"
                    ));
                }
            }
        }
    }
    Ok(faults)
}

impl Stored<'_> {
    async fn left_over(&self, now: Timestamp) -> anyhow::Result<Vec<String>> {
        let mut faults = Vec::new();
        if self.namespace.pause.is_on() {
            faults.push("writes are still paused".to_owned());
        }
        for queue in self.store.queue.queue_list("").await? {
            if is_dead_letters(&queue.name) && queue.len > 0 {
                faults.push(format!(
                    "{} dead letters remain in {}",
                    queue.len, queue.name
                ));
            }
        }
        for (shard, part) in &self.shards {
            // What has to wait longer, such as retention, does so in a timer row that is not due.
            let execution = &self.store.execution;
            let outbox = execution.outbox_read(*shard, TaskId::default(), 1).await?;
            let first = (Timestamp::ZERO, TaskId::default());
            let timers = execution
                .timer_read(*shard, first, now.minus(OVERDUE), 1)
                .await?;
            for extent in execution.spill_list(*shard).await? {
                let is_slot_log = cluster_shard::slot_log_namespace(&extent.queue).is_some();
                if !extent.queue.starts_with("delayed-") && !is_slot_log {
                    faults.push(format!("shard {shard} is stuck at {extent:?}"));
                }
            }
            let outbox = outbox.iter().map(|row| ("outbox", row.last_task_id));
            for (queue, id) in outbox.chain(timers.iter().map(|row| ("timer", row.task_id))) {
                let task = part.tasks.iter().filter(|task| task.task_id <= id);
                let task = task.max_by_key(|task| task.task_id);
                let task = task.map(|task| format!(": {:?} of {}", task.task.kind, task.run));
                let task = task.unwrap_or_default();
                faults.push(format!("shard {shard} is stuck at {queue} row {id}{task}"));
            }
        }
        Ok(faults)
    }
}
