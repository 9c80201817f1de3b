//! The next step of one cluster for one namespace.

use namespaces_keys::SyncPhase;
use proto_ids::mutant::{self, Mutant};

use crate::register::{Register, State};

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
    /// Stored anew for each attempt to arm the register, and dropped when the phase changes.
    pub epoch: Option<&'a str>,
    /// The stored policy.
    pub policy: &'a str,
    /// Whether that policy lets the active cluster continue alone.
    pub may_continue_alone: bool,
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
    /// Whether this cluster passes its own probe.
    pub is_healthy: bool,
    /// Whether the peer is down, or is a standby whose confirmations are overdue.
    pub has_peer_failed: bool,
}

/// One step. Each `Store` step must fail if the row has changed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Nothing is needed: the register is armed.
    Rest,
    /// Nothing is possible.
    Wait(Obstacle),
    /// Compare the runs, store a new epoch, wait until the standby has stored it, and then write this
    /// register with that epoch.
    Arm(Register),
    /// Write this register in place of the one that was read, and decide again.
    Write(Register),
    /// Store [`SyncPhase::CatchingUp`].
    StoreAlone,
    /// Store this cluster as active.
    StoreTakeover,
}

/// Why a cluster takes no step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Obstacle {
    /// This cluster fails its own probe.
    Unhealthy,
    /// The standby has not caught up.
    NotInSync,
    /// A cluster has no current heartbeat.
    NoHeartbeat,
    /// The register is missing, or was armed in another session.
    NotArmed,
    /// The policy is to wait for the standby.
    Policy,
    /// The standby has taken over.
    Deposed,
}

/// Returns the next step.
pub fn decide(row: &Row<'_>, evidence: &Evidence<'_>) -> Step {
    let step = match row.is_active {
        true => of_active(row, evidence),
        false => of_standby(row, evidence),
    };
    match step {
        Ok(Step::Rest) => Step::Rest,
        Ok(_) if !evidence.is_healthy => Step::Wait(Obstacle::Unhealthy),
        Ok(step) => step,
        Err(obstacle) => Step::Wait(obstacle),
    }
}

/// Whether the standby would take over. A switchover does not change that.
pub fn is_armed(row: &Row<'_>, evidence: &Evidence<'_>) -> bool {
    current(row, evidence).is_some_and(|register| {
        register.state == State::InSync
            && register.version <= row.version
            && has_session(register, row.peer, evidence.peer_session)
    })
}

fn of_active(row: &Row<'_>, evidence: &Evidence<'_>) -> Result<Step, Obstacle> {
    let is_deposed = current(row, evidence).is_some_and(|register| {
        register.state == State::TakenOver
            && row.version < register.version
            && has_session(register, row.peer, evidence.peer_session)
    });
    if is_deposed {
        return Err(Obstacle::Deposed);
    }
    if evidence.has_peer_failed && row.phase != SyncPhase::CatchingUp {
        return continue_alone(row, evidence);
    }
    if row.phase != SyncPhase::Guaranteed {
        return Err(Obstacle::NotInSync);
    }
    let in_sync = successor(row, evidence.register, State::InSync);
    if is_armed(row, evidence) {
        return Ok(match evidence.register.map(|register| register.version) {
            Some(version) if version < row.version => Step::Write(in_sync),
            _ => Step::Rest,
        });
    }
    let sessions = evidence.session.zip(evidence.peer_session);
    let (own, theirs) = sessions.ok_or(Obstacle::NoHeartbeat)?;
    let sessions = [(row.here, own), (row.peer, theirs)];
    Ok(Step::Arm(Register {
        policy: row.policy.to_owned(),
        sessions: sessions.map(|(name, id)| (name.into(), id.into())).into(),
        ..in_sync
    }))
}

fn continue_alone(row: &Row<'_>, evidence: &Evidence<'_>) -> Result<Step, Obstacle> {
    if !row.may_continue_alone {
        return Err(Obstacle::Policy);
    }
    if mutant::is(Mutant::AloneWithoutRegister) {
        return Ok(Step::StoreAlone);
    }
    let register = own(row, evidence).ok_or(Obstacle::NotArmed)?;
    if row.version < register.version {
        return Err(Obstacle::Deposed);
    }
    // Under a new epoch the write is repeated, because that defeats a delayed attempt to arm.
    let is_granted = register.state == State::Alone
        && register.version == row.version
        && register.epoch() == row.epoch;
    Ok(match is_granted {
        true => Step::StoreAlone,
        false => Step::Write(successor(row, Some(register), State::Alone)),
    })
}

fn of_standby(row: &Row<'_>, evidence: &Evidence<'_>) -> Result<Step, Obstacle> {
    if row.phase != SyncPhase::Guaranteed {
        return Err(Obstacle::NotInSync);
    }
    let register = current(row, evidence).ok_or(Obstacle::NotArmed)?;
    let is_in_sync = register.state == State::InSync || mutant::is(Mutant::TakeoverOutOfSync);
    match register.state {
        State::TakenOver if register.version == row.next_version => Ok(Step::StoreTakeover),
        _ if !is_in_sync || row.version < register.version => Err(Obstacle::NotInSync),
        // The active cluster may have seen a restore of the witness that this cluster has missed.
        _ if !has_session(register, row.peer, evidence.peer_session) => Err(Obstacle::NotArmed),
        _ if evidence.has_peer_failed => Ok(Step::Write(Register {
            version: row.next_version,
            ..successor(row, Some(register), State::TakenOver)
        })),
        _ => Ok(Step::Rest),
    }
}

/// Returns the register if it was armed in this cluster's session, and under its policy.
fn own<'a>(row: &Row<'_>, evidence: &Evidence<'a>) -> Option<&'a Register> {
    evidence.register.filter(|register| {
        register.policy == row.policy && has_session(register, row.here, evidence.session)
    })
}

/// Returns the register if it also has the row's epoch.
fn current<'a>(row: &Row<'_>, evidence: &Evidence<'a>) -> Option<&'a Register> {
    own(row, evidence).filter(|register| row.epoch.is_some() && register.epoch() == row.epoch)
}

fn has_session(register: &Register, cluster: &str, session: Option<&str>) -> bool {
    session.is_some() && register.sessions.get(cluster).map(String::as_str) == session
}

fn successor(row: &Row<'_>, register: Option<&Register>, state: State) -> Register {
    Register {
        version: row.version,
        active: row.here.to_owned(),
        state,
        epoch: row.epoch.unwrap_or_default().to_owned(),
        ..Register::following(register)
    }
}
