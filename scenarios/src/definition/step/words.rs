//! The words that keys of steps take.

use serde::Deserialize;

/// What takes the place of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Replacement {
    /// A promoted replica that has only what the last `backup` has.
    LaggingReplica,
    /// A promoted replica that has every commit.
    SynchronousReplica,
    /// The last `backup`, on the same timeline.
    Snapshot,
}

impl Replacement {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::LaggingReplica => "a lagging replica",
            Self::SynchronousReplica => "a synchronous replica",
            Self::Snapshot => "an earlier snapshot",
        }
    }
}

/// Calls of a store that can fail while others work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreCalls {
    /// Reads of runs, histories and queues.
    Read,
    /// Writes of runs.
    Commit,
    /// Shard acquisition.
    Acquire,
    /// Task queue storage.
    TaskQueue,
    /// Visibility reads and writes.
    Visibility,
    /// Namespaces, clusters and all other calls.
    Other,
}

/// A kind of stored row that belongs to a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoredRow {
    /// A batch of events.
    History,
    /// The run's own row.
    Run,
    /// A pending item.
    Item,
    /// The current-run pointer.
    Pointer,
    /// A timer task.
    Timer,
    /// The visibility row.
    Visibility,
}

/// What happens to a stored row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Damage {
    /// One bit changes.
    Flip,
    /// The row is deleted.
    Drop,
    /// An item is stored under a second key. Any other row is overwritten with a copy of another.
    Duplicate,
}

/// How a command of the operator ends, told by its exit code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ends {
    /// The command succeeded (exit code 0).
    #[default]
    Done,
    /// A check or the server rejected the command, and nothing changed (exit code 1).
    Refused,
    /// The switchover rolled back, and writes resumed on the original cluster (exit code 2).
    RolledBack,
    /// The possible loss is unknown, so nothing changed (exit code 3).
    Unknown,
    /// The active cluster changed, but the target has not confirmed it (exit code 5).
    Open,
    /// Any exit code.
    Any,
}

impl Ends {
    /// Whether a command that ended with this exit code ended so.
    pub fn is(self, code: u8) -> bool {
        match self {
            Self::Done => code == 0,
            Self::Refused => code == cluster_cli::REFUSED,
            Self::RolledBack => code == cluster_cli::ROLLED_BACK,
            Self::Unknown => code == cluster_cli::UNKNOWN,
            Self::Open => code == cluster_cli::UNCONFIRMED,
            Self::Any => true,
        }
    }
}

/// How a failover is asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Way {
    /// With `UpdateNamespace`, as Temporal's tools do.
    Api,
    /// With `meridian namespace failover`.
    #[default]
    Command,
}

/// The progress events of a switchover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SwitchoverStep {
    /// Writes are paused, and the target has not caught up yet.
    Hold,
    /// The target has caught up. The active cluster is about to change or has just changed.
    Drain,
    /// The target is active, but may not have been notified yet.
    Flip,
    /// The command reports completion.
    Done,
}

impl SwitchoverStep {
    /// As the command prints it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Hold => "hold",
            Self::Drain => "drain",
            Self::Flip => "flip",
            Self::Done => "done",
        }
    }
}

/// Certificates to put in place of those in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Certificates {
    /// New certificates from the same CA.
    Fresh,
    /// Adds the next CA to the trusted CAs. Certificates are unchanged.
    TrustNextAuthority,
    /// New certificates from the next CA.
    NextAuthority,
    /// Leaves only the next CA in the trusted CAs.
    DropOldAuthority,
    /// New certificates from the current CA that expire in a few seconds.
    ShortLived,
}

/// Certificates that must be refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Untrusted {
    /// An expired certificate from a trusted CA.
    Expired,
    /// A certificate from an untrusted CA.
    Foreign,
    /// No certificate.
    Absent,
}

/// The expectation on replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Flow {
    /// The write must arrive.
    Arrives,
    /// The write must not arrive.
    Blocked,
}

/// How much of a run a cluster shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Share {
    /// More than at the previous check, but not all.
    More,
    /// The whole run.
    All,
}

/// How an order is begun whose workflow id other sides use, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SharedStart {
    /// A start that is rejected while the workflow is running.
    Plain,
    /// A plain start, then one second later a start that terminates the running workflow.
    TerminateRunning,
    /// A signal-with-start.
    WithSignal,
}

/// What happens to the witness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WitnessFault {
    /// Nothing passes the link.
    Cut,
    /// Requests pass the link, but responses do not.
    LoseResponses,
    /// The link works again.
    Reconnect,
    /// The witness restarts without its state.
    Empty,
    /// Its state is copied for `restore`.
    Backup,
    /// It restarts from that copy.
    Restore,
}
