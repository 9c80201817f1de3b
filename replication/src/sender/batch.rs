//! Batching between Meridian clusters. Tasks that arrive together share a commit on the receiver,
//! and compress better in one message.

use std::time::Duration;

use cluster_shard::QueuedTask;
use parking_lot::Mutex;
use proto_ids::TaskId;
use proto_messages::Wire;
use proto_replication::temporal::server::api::replication::v1::ReplicationTask;
use tokio::time::Instant;

use crate::watermark::Mark;

/// A longer wait would hold up keep-alive messages and switchovers.
const INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Size limit of a message with several tasks. A larger task goes alone.
const MESSAGE_BYTES_MAX: usize = 64 << 10;

/// The time of the latest batch, which may lie ahead. All streams of a host share it, so that
/// batches also form across many shards with few tasks each.
#[derive(Default)]
pub(super) struct BatchTimer(Mutex<Option<Instant>>);

impl BatchTimer {
    /// Waits for the next batch. After an idle interval, it returns at once.
    pub async fn wait(&self, interval: Duration) {
        let now = Instant::now();
        let due = self.next(now, interval.min(INTERVAL_MAX));
        if due > now {
            tokio::time::sleep_until(due).await;
        }
    }

    fn next(&self, now: Instant, interval: Duration) -> Instant {
        let mut latest = self.0.lock();
        let due = match *latest {
            Some(pending) if pending >= now => pending,
            Some(past) => now.max(past + interval),
            None => now,
        };
        *latest.insert(due)
    }
}

/// The tasks of the next message.
#[derive(Default)]
pub(super) struct Batch {
    tasks: Vec<ReplicationTask>,
    bytes: usize,
    /// The position after the last task.
    high: Option<Mark>,
}

impl Batch {
    pub fn has_room_for(&self, task: &ReplicationTask) -> bool {
        self.bytes + task.wire_len() <= MESSAGE_BYTES_MAX
    }

    pub fn push(&mut self, row: &QueuedTask, task: ReplicationTask) {
        self.bytes += task.wire_len();
        self.tasks.push(task);
        self.high = Some(Mark {
            id: row.task_id.next(),
            time: row.at,
        });
    }

    /// Raises the high watermark over the rows below `end`, which have nothing more to send.
    pub fn extend_to(&mut self, end: TaskId) {
        if let Some(high) = &mut self.high {
            high.id = high.id.max(end);
        }
    }

    /// Removes the tasks, if there are any, and returns them with their high watermark.
    pub fn take(&mut self) -> Option<(Vec<ReplicationTask>, Mark)> {
        let Self { tasks, high, .. } = std::mem::take(self);
        Some((tasks, high?))
    }
}
