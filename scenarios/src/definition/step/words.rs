//! The words that keys of steps take.

use serde::Deserialize;

/// Calls of a store that can fail while others work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreCalls {
    /// Reads of runs, histories and queues.
    Read,
    /// Writes of runs.
    Commit,
    /// A shard gets an owner.
    Acquire,
    /// What matching keeps.
    TaskQueue,
    /// Lists.
    Visibility,
    /// Namespaces, clusters, and the rest.
    Other,
}

/// How a command of the operator ends, told by its exit code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ends {
    /// It did what it was asked for.
    #[default]
    Done,
    /// A check or the server refused it; nothing was changed.
    Refused,
    /// Writes were held back, and go on where they were.
    RolledBack,
    /// It is unknown what would be lost, so nothing was changed.
    Unknown,
    /// One way or another.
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
            Self::Any => true,
        }
    }
}

/// How a failover is asked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Way {
    /// By `UpdateNamespace`, as the tools of Temporal do.
    Api,
    /// By this binary's own command.
    #[default]
    Command,
}

/// The progress events of a switchover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SwitchoverStep {
    /// Writes are held back; the target does not have everything yet.
    Hold,
    /// The target has everything; the namespace still belongs to the old side, or has just changed hands.
    Drain,
    /// The namespace belongs to the target, which may not be notified of it yet.
    Flip,
    /// The command says that it is done.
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
    /// New ones of the same authority.
    Fresh,
    /// The file of trusted authorities gains the next authority; certificates stay.
    TrustNextAuthority,
    /// New ones of the next authority.
    NextAuthority,
    /// The file of trusted authorities holds the next authority only.
    DropOldAuthority,
    /// New ones of the authority in use that are over in a few seconds.
    ShortLived,
}

/// Certificates that must be refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Untrusted {
    /// Of a trusted authority, but its time is over.
    Expired,
    /// Of an authority that is not trusted.
    Foreign,
    /// None at all.
    Absent,
}

/// The expectation on replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Flow {
    /// The write arrives.
    Arrives,
    /// It does not.
    Blocked,
}

/// How much of a run a cluster shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Share {
    /// More than when it was looked at last, and not all.
    More,
    /// All.
    All,
}

/// How an order is begun whose workflow id other sides use, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SharedStart {
    /// By a start that is refused while the workflow runs.
    Plain,
    /// By such a start, and a second later by one that terminates what runs.
    TerminateRunning,
    /// By a signal that starts the workflow unless it runs.
    WithSignal,
}
