//! The live settings of the receiving side.

use std::time::Duration;

use cluster_runtime::Key;

/// Tasks of one stream that are waiting or being applied, beyond which the stream is not read.
pub static OUTSTANDING_MAX: Key<usize> = Key::new(
    "history.ReplicationReceiverMaxOutstandingTaskCount",
    500,
    "Maximum number of outstanding tasks per replication stream. At the limit, the receiver stops reading the stream or pauses the lane. 0 counts as 1.",
).if_not_positive(1);

/// Tasks of one stream that are applied side by side; those of one workflow id never are.
pub static APPLY_AT_ONCE: Key<usize> = Key::new(
    "history.ReplicationProcessorSchedulerWorkerCount",
    64,
    "Number of tasks per replication stream that are applied concurrently.",
);

/// How long applying one task may take before it is tried again.
pub static APPLY_TIMEOUT: Key<Duration> = Key::new(
    "history.ReplicationTaskApplyTimeout",
    Duration::from_secs(20),
    "Timeout for applying one replication task, after which it is retried. 0 means the default.",
)
.default_if_zero();

/// Attempts to apply one task before it becomes a dead letter.
pub static APPLY_ATTEMPTS_MAX: Key<u32> = Key::new(
    "history.ReplicationTaskProcessorErrorRetryMaxAttempts",
    80,
    "Number of attempts to apply a replication task before it moves to the dead-letter queue. 0 means that only the time spent is limited.",
).if_zero(u32::MAX);

/// How long a stream is kept open.
pub static LIFETIME: Key<Duration> = Key::new(
    "history.ReplicationStreamMaxLifetime",
    Duration::ZERO,
    "Age at which a replication stream is closed gracefully and reopened, so that proxies can drain. 0 means never.",
).if_not_positive(Duration::ZERO);

/// Whether the receiver accepts compressed messages.
pub static COMPRESSION: Key<bool> = Key::new(
    "history.replicationCompression",
    true,
    "Whether this cluster accepts gzip on the replication streams that it opens. A change reopens them within seconds.",
);

/// Whether the streams to one Meridian cluster share a gRPC stream.
pub static MULTIPLEXING: Key<bool> = Key::new(
    "history.replicationMultiplexing",
    true,
    "Whether each worker host receives all its replication streams from a Meridian cluster within one gRPC stream. Turn it off if a proxy routes streams by shard. A change reopens them within seconds.",
);
