//! Starts the tracking, and finds the events that were buffered before it.

use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};

use cluster_core::{Limits, TaskKind, task::Timeout};
use cluster_shard_state::{QueuedTask, RunProgress};
use proto_ids::{NamespaceId, RunKey, Timestamp};

use super::NamespaceWriteStats;
use crate::{
    error::{ReadError, ShardError},
    shard::Shard,
    stored_timers::StoredTimers,
};

const SCAN_BACKOFF: Duration = Duration::from_secs(1);
/// Marks a run that the scan is reading. A commit replaces the mark, and the scan then leaves it.
const UNREAD: Timestamp = Timestamp::ZERO;

impl Shard {
    /// Returns the statistics, or `None` until the scan that the first call starts has finished.
    pub fn write_stats(&self) -> Option<BTreeMap<NamespaceId, NamespaceWriteStats>> {
        if !self.0.write_stats.is_tracking.swap(true, Ordering::SeqCst) {
            let (shard, tasks) = (self.clone(), &self.0.host.deps.tasks);
            tasks.spawn(cluster_runtime::TaskKind::Background, "buffered-events", async move {
                while !shard.is_lost() && let Err(error) = shard.scan_buffered_events().await {
                    tracing::debug!(shard = %shard.id(), %error, "cannot scan for buffered events; retrying");
                    tokio::time::sleep(SCAN_BACKOFF).await;
                }
            });
        }
        let state = self.0.write_stats.state.lock();
        let mut stats: BTreeMap<NamespaceId, NamespaceWriteStats> = BTreeMap::new();
        for (id, count) in &state.counts {
            stats.entry(id.clone()).or_default().count = *count;
        }
        for (run, at) in &state.buffered {
            let oldest = &mut stats
                .entry(run.namespace_id.clone())
                .or_default()
                .oldest_buffered;
            *oldest = Some(oldest.map_or(*at, |oldest| oldest.min(*at)));
        }
        state.is_scanned.then_some(stats)
    }

    /// Returns the runs that are known to have buffered events. The first call starts the scan.
    pub fn runs_with_buffered_events(&self) -> Vec<RunKey> {
        if !self.0.write_stats.is_tracking.load(Ordering::SeqCst) {
            self.write_stats();
        }
        let mut runs = Vec::from_iter(self.0.write_stats.state.lock().buffered.keys().cloned());
        runs.sort_unstable();
        runs
    }

    /// Events are buffered only during a workflow task, so the timeouts of those tasks name the runs.
    async fn scan_buffered_events(&self) -> Result<(), ShardError> {
        let due = self
            .0
            .host
            .now()
            .plus(Limits::default().max_workflow_task_timeout);
        let mut stored = StoredTimers::new(self, due);
        while let Some(page) = stored.next_page().await? {
            self.scan_tasks(page.into_iter().map(|(task, _)| task).collect())
                .await?;
        }
        self.0.write_stats.state.lock().is_scanned = true;
        Ok(())
    }

    async fn scan_tasks(&self, tasks: Vec<QueuedTask>) -> Result<(), ShardError> {
        let state = &self.0.write_stats.state;
        for task in tasks {
            let TaskKind::WorkflowTaskTimeout {
                timeout: Timeout::StartToClose,
                ..
            } = task.task.kind
            else {
                continue;
            };
            state
                .lock()
                .buffered
                .entry(task.run.clone())
                .or_insert(UNREAD);
            let oldest = match self
                .glance(&task.run, |run| RunProgress::of(run).oldest_buffered)
                .await
            {
                Ok(oldest) => Ok(oldest),
                Err(ReadError::NotFound | ReadError::Shard(ShardError::Corrupt(_))) => Ok(None),
                Err(ReadError::Shard(error)) => Err(error),
            };
            let buffered = &mut state.lock().buffered;
            if buffered.get(&task.run) == Some(&UNREAD) {
                match oldest {
                    Ok(Some(at)) => buffered.insert(task.run, at.min(task.at)),
                    _ => buffered.remove(&task.run),
                };
            }
            oldest?;
        }
        Ok(())
    }
}
