//! When a task queue uses more partitions than its root; [`cluster_rpc::matching`] has the callers' side.
//!
//! It does while that helps and costs nothing: there are other matching hosts, many tasks come, and polls are to spare. Once
//! tasks have to wait, or a rate is set, all goes through the root, so that priorities, fairness and rates hold exactly.

use std::time::Duration;

use cluster_runtime::{AnyKey, Key};

pub(crate) static WRITTEN: Key<i64> = Key::new(
    "matching.numTaskqueueWritePartitions",
    4,
    "Partitions that the tasks of a busy task queue go to, where there are several matching hosts.",
);
pub(crate) static READ: Key<i64> = Key::new(
    "matching.numTaskqueueReadPartitions",
    4,
    "The same for its polls. Either number may be changed at any time: only the root partition stores tasks.",
);
pub(crate) static BUSY: Key<f64> = Key::new(
    "matching.partitionsFromRate",
    100.0,
    "Tasks a second at its root partition from which on a task queue is busy.",
);

/// The settings behind it.
pub(crate) static SETTINGS: &[&dyn AnyKey] = &[&WRITTEN, &READ, &BUSY];

/// Partitions of a queue at most.
pub(crate) const COUNT_MAX: i64 = 256;

/// How long a poll waits in a partition other than the root, and so how long it can be missed at the root.
pub(crate) const POLL_WAIT: Duration = Duration::from_millis(50);
