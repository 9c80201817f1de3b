//! Decides whether a database may append to a backup's log. Pure.
//!
//! A copy of a database has the original's names, ids and settings, so none of them proves
//! anything. Three facts do:
//!
//! - A database stores each manifest's token before it creates the manifest. One that finds another
//!   token is missing writes that the backup has.
//! - A running writer appends within a known time. A database that has just started waits for that
//!   long, so that an exact copy falls behind instead of racing with its original.
//! - A move proves nothing, because a copy of a whole pair can make one too. The new active cluster
//!   replaces only a writer that has released the log, has stopped, or has lost its witness.
//!
//! Creating each manifest only if it is absent decides every race that remains.

use proto_ids::{
    FailoverVersion,
    mutant::{self, Mutant},
};

/// Identifies a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Token(pub u64);

/// The newest manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Head {
    /// Its number.
    pub number: u64,
    /// It changes whenever the backup advances.
    pub token: Token,
    /// The failover version of its writer.
    pub version: FailoverVersion,
    /// The later version for which its writer has stopped.
    pub released_to: Option<FailoverVersion>,
    /// Whether its writer cannot reach the witness, and so would not learn of an automatic failover.
    pub has_lost_witness: bool,
    /// The number of the first manifest of the last declared successor.
    pub last_succession: u64,
    /// Whether its writer is release 0.6.0, which stores no position and releases nothing.
    pub is_older_release: bool,
}

/// A manifest that a database has appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Appended {
    /// Its number.
    pub number: u64,
    /// The failover version under which it was written.
    pub version: FailoverVersion,
}

/// What a database has stored about the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Position {
    /// The last manifest that it is known to have appended.
    pub appended: Option<Appended>,
    /// The tokens of that manifest, and of those that it may have appended since.
    pub tokens: Vec<Token>,
    /// The head when it first could not append under its failover version.
    pub first_seen: Option<Token>,
}

/// A database in which the namespace is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// The namespace's failover version there.
    pub version: FailoverVersion,
    /// How it relates to the head's writer.
    pub relation: Relation,
    /// An operator has declared it the successor while the head had this number.
    pub declared_after: Option<u64>,
    /// Whether the cluster has been running since the database's last manifest.
    pub is_uninterrupted: bool,
    /// Whether the head's writer would have appended again by now.
    pub is_head_overdue: bool,
}

/// How a candidate relates to the writer of the head.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// Their clusters have the same name.
    SameCluster,
    /// An automatic failover has replaced the writer's cluster without loss.
    AutomaticFailover,
    /// Any other.
    OtherCluster,
}

/// The decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// Append.
    Admit(Ground),
    /// Decide again later, because another writer may be running.
    Wait,
    /// Write nothing and delete nothing, until an operator declares this database the successor.
    Refuse(Refusal),
}

/// Why a database may append.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Ground {
    /// The log is empty, or has lost this database's newest manifests.
    Start,
    /// The head is its own.
    Resume,
    /// The namespace has moved here from the head's cluster.
    TakeOver,
    /// An operator has declared it the successor.
    Succeed,
}

/// Why a database may not append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Another copy of this database has appended since this one.
    Behind,
    /// The head has a later failover version than this database knows.
    Deposed,
    /// The head's writer has continued although this database became active.
    Contested,
}

/// Decides on a candidate. Unless it is admitted, it must store the head as
/// [`Position::first_seen`], if it has none under its version. After a move that was not forced, it
/// first lets the previous writer finish its round.
pub fn admit(head: Option<Head>, position: &Position, candidate: Candidate) -> Admission {
    let when_alone = |ground| {
        if candidate.is_uninterrupted || candidate.is_head_overdue {
            Admission::Admit(ground)
        } else {
            Admission::Wait
        }
    };
    let Some(head) = head else {
        return match position.appended {
            None => Admission::Admit(Ground::Start),
            Some(_) => when_alone(Ground::Start),
        };
    };
    if position.tokens.contains(&head.token) {
        return when_alone(Ground::Resume);
    }
    // A copy that was made before the declaration took effect has it too.
    if (candidate.declared_after).is_some_and(|after| head.last_succession <= after) {
        return Admission::Admit(Ground::Succeed);
    }
    if candidate.version < head.version {
        return Admission::Refuse(Refusal::Deposed);
    }
    let has_advanced = position.first_seen.is_some_and(|seen| seen != head.token);
    let has_written = (position.appended).is_some_and(|own| own.version == candidate.version);
    if candidate.relation == Relation::SameCluster
        || candidate.version == head.version
        || has_written
    {
        let is_ahead = (position.appended).is_some_and(|own| head.number < own.number);
        return if head.is_older_release && (candidate.is_uninterrupted || !has_advanced) {
            when_alone(Ground::Resume)
        } else if is_ahead && !has_advanced {
            when_alone(Ground::Start)
        } else if mutant::is(Mutant::BackupAdmitsCopy) {
            Admission::Admit(Ground::Start)
        } else {
            Admission::Refuse(Refusal::Behind)
        };
    }
    if head.released_to == Some(candidate.version)
        || head.has_lost_witness && candidate.relation == Relation::AutomaticFailover
        || head.is_older_release
    {
        Admission::Admit(Ground::TakeOver)
    } else if has_advanced {
        Admission::Refuse(Refusal::Contested)
    } else if candidate.is_head_overdue {
        Admission::Admit(Ground::TakeOver)
    } else {
        Admission::Wait
    }
}
