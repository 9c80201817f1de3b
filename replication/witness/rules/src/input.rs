//! Everything that a decision rests on.

use namespaces_keys::SyncPhase;

use crate::register::Register;

/// A cluster's own copy of the namespace.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    /// This cluster.
    pub here: &'a str,
    /// The other cluster of the synchronous pair.
    pub peer: &'a str,
    /// Whether this cluster is active.
    pub is_active: bool,
    /// The failover version.
    pub version: i64,
    /// The version that a takeover by this cluster gets.
    pub next_version: i64,
    /// The phase of synchronous replication.
    pub phase: SyncPhase,
    /// Replaced in each attempt to arm the register, and dropped when the phase changes.
    pub epoch: Option<&'a str>,
    /// The stored policy.
    pub policy: &'a str,
    /// What that policy allows now.
    pub mode: Mode,
    /// Whether that policy lets the active cluster continue alone.
    pub may_continue_alone: bool,
    /// Whether the policy's minimum time since the last forced failover is still running.
    pub is_cooling_down: bool,
    /// Whether writes are paused, as in a switchover.
    pub is_paused: bool,
}

/// Whether the clusters take over and continue alone. They arm the register in every mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// They do.
    Acting,
    /// They only record what they would do.
    Observing,
    /// They do not, until a stored time.
    Suspended,
}

/// What a cluster has read from the witness in one call, and what it has observed.
#[derive(Clone, Copy, Debug)]
pub struct Evidence<'a> {
    /// The namespace's register.
    pub register: Option<&'a Register>,
    /// This cluster's session, if its database agrees with the witness.
    pub session: Option<&'a str>,
    /// The peer's session.
    pub peer_session: Option<&'a str>,
    /// This cluster, by its own probe.
    pub fitness: Fitness,
    /// The peer, by its heartbeats, responses and confirmations.
    pub peer: PeerCondition,
}

/// How well a cluster can run the namespace's workflows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fitness {
    /// It can run all of them.
    Healthy,
    /// Some of its hosts fail.
    Degraded,
    /// It can run none.
    Down,
}

/// What a cluster has observed of its peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerCondition {
    /// The observation has just begun: the heartbeat has neither advanced nor timed out.
    Unobserved,
    /// Nothing shows a failure.
    Up,
    /// It is a standby that runs, but whose confirmations are overdue.
    NotConfirming,
    /// It is silent, or reports that it can run no workflow.
    Down,
}
