//! The live settings of the sending side.

use std::time::Duration;

use cluster_runtime::Key;

/// How often an idle stream repeats where it stands.
pub static IDLE_MESSAGE_EVERY: Key<Duration> = Key::new(
    "history.ReplicationStreamSendEmptyTaskDuration",
    Duration::from_secs(60),
    "How often an idle replication stream sends a keep-alive message with its watermark. 0 means the default.",
).default_if_zero();

/// How often clients acknowledge; a client silent for ten times as long is gone.
pub static ACK_EVERY: Key<Duration> = Key::new(
    "history.ReplicationStreamSyncStatusDuration",
    Duration::from_secs(1),
    "Maximum interval between acknowledgements on a replication stream with pending tasks. An idle stream uses four times this interval. 0 means the default.",
).default_if_zero();

/// Tasks per second that one replication stream sends; 0 means no limit.
pub static TASKS_PER_SECOND: Key<f64> = Key::new(
    "history.ReplicationStreamSenderHighPriorityQPS",
    0.0,
    "Tasks per second that one replication stream sends. 0 means no limit.",
);

/// The same for its lane of low priority.
pub static LOW_TASKS_PER_SECOND: Key<f64> = Key::new(
    "history.ReplicationStreamSenderLowPriorityQPS",
    0.0,
    "Tasks per second that the low-priority lane of one replication stream sends. 0 means no limit.",
);

/// Whether streams have two lanes.
pub static TIERED: Key<bool> = Key::new(
    "history.EnableReplicationTaskTieredProcessing",
    false,
    "Whether resent closed runs use a low-priority replication lane, and receivers may pause either lane.",
);

/// Whether rows of a run are sent together.
pub static MULTIPLE_BATCHES: Key<bool> = Key::new(
    "history.ReplicationMultipleBatches",
    true,
    "Whether consecutive event batches of a run are sent to a Meridian cluster as one task, which it applies in one commit.",
);

/// How long new tasks may wait for others.
pub static BATCH_INTERVAL: Key<Duration> = Key::new(
    "history.replicationBatchInterval",
    Duration::from_millis(20),
    "Minimum interval between batches of replication tasks from one host to Meridian clusters. It saves CPU and bytes, and adds up to this much lag under load. 0 sends tasks at once; the maximum is 1s.",
);

/// How long a receiver may wait for more events of a run.
pub static COLLECTION_WINDOW: Key<Duration> = Key::new(
    "history.replicationCollectionWindow",
    Duration::from_millis(250),
    "How long a Meridian standby may keep the events of an asynchronous namespace in memory, to store several steps of a run in one transaction. The sender's value applies. It saves the standby CPU and rows, and adds up to this much lag. 0 turns it off; the maximum is 1s.",
);

/// The load from which that window applies.
pub static COLLECTION_MIN_RATE: Key<usize> = Key::new(
    "history.replicationCollectionMinRate",
    50,
    "Replication tasks per second that a host must send before history.replicationCollectionWindow applies. 0 means always.",
);

/// Whether state is sent.
pub static BY_STATE: Key<bool> = Key::new(
    "history.enableTransitionHistory",
    false,
    "Whether replication sends a run's state with its events, so that a Temporal cluster can take the run over. Both forms are always accepted.",
)
.per_namespace();

/// How long a stream may stand still. Longer than receivers try one task, or none would ever become a dead letter.
pub static STUCK_AFTER: Key<Duration> = Key::new(
    "history.replicationStreamStuckAfter",
    Duration::from_secs(900),
    "How long a replication stream with pending tasks may make no progress before it is closed and reopened. 0 means no limit.",
);
