//! When a task queue uses more partitions than its root; [`cluster_rpc::matching`] has the callers' side.
//!
//! It does while that helps and costs nothing: there are other matching hosts, many tasks come, and polls are to spare. Once
//! tasks have to wait, or a rate is set, all goes through the root, so that priorities, fairness and rates hold exactly.

use std::time::Duration;

use cluster_runtime::{AnyKey, Key};

pub(crate) static WRITTEN: Key<i64> = Key::new(
    "matching.numTaskqueueWritePartitions",
    4,
    "Number of partitions that the tasks of a busy task queue use when there are several matching hosts.",
)
.per_task_queue();
pub(crate) static READ: Key<i64> = Key::new(
    "matching.numTaskqueueReadPartitions",
    4,
    "Number of partitions that the polls of a busy task queue use when there are several matching hosts. Both partition counts can change at any time, because only the root partition stores tasks.",
)
.per_task_queue();
pub(crate) static BUSY: Key<f64> = Key::new(
    "matching.partitionsFromRate",
    100.0,
    "Tasks per second at the root partition from which a task queue is considered busy and uses partitions.",
)
.per_task_queue();

/// The settings behind it.
pub(crate) static SETTINGS: &[&dyn AnyKey] = &[&WRITTEN, &READ, &BUSY];

/// Partitions of a queue at most.
pub(crate) const COUNT_MAX: i64 = 256;

/// How long a poll waits in a partition other than the root, and so how long it can be missed at the root.
pub(crate) const POLL_WAIT: Duration = Duration::from_millis(50);
