//! The next step of one cluster for one namespace, and the status that follows from it.
//!
//! A decision has two parts. The protocol returns the step that is safe. The cluster's fitness and
//! the operator's policy can then withhold that step, but never substitute another.

use namespaces_keys::SyncPhase;
use proto_ids::mutant::{self, Mutant};

use crate::{
    input::{Evidence, Fitness, Mode, PeerCondition, Row},
    register::{Register, State},
};

/// One step. Each `Store` step must fail if the row has changed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Nothing is needed: the register is armed.
    Rest,
    /// Nothing is possible.
    Wait(Obstacle),
    /// Compare the runs, write `claim`, store a new epoch, wait until the standby has stored it, and
    /// then write `armed` with that epoch.
    Arm {
        /// The register that was read, with the next serial. A new epoch disarms whatever is armed,
        /// so this write comes first: it fails if the reading is stale, and it defeats the delayed
        /// write of an earlier attempt.
        claim: Register,
        /// Replaces the claim.
        armed: Register,
    },
    /// Write this register in place of the one that was read, and decide again.
    Write(Register),
    /// Store [`SyncPhase::CatchingUp`].
    StoreAlone,
    /// Store this cluster as active.
    StoreTakeover,
    /// Record that the cluster would take over or continue alone.
    Observe,
}

/// Why a cluster takes no step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Obstacle {
    /// This cluster fails its own probe.
    Unfit,
    /// The standby has not caught up.
    NotInSync,
    /// This cluster has no current heartbeat.
    NoHeartbeat,
    /// The peer has no current heartbeat.
    NoPeerHeartbeat,
    /// The register is missing or revoked, or was armed for another epoch or policy.
    NotArmed,
    /// The register was armed in an earlier session of one of the clusters.
    SessionEnded,
    /// The register lets the active cluster acknowledge writes without the standby.
    Alone,
    /// The register has a later failover version than the row.
    Superseded,
    /// Writes are paused, so the runs cannot be compared.
    Paused,
    /// The policy is to wait for the standby.
    WaitsForStandby,
    /// The minimum time between failovers has not passed.
    Cooldown,
    /// The policy is suspended, and nothing else prevents the step.
    Suspended,
}

/// What a standby would do if the active cluster died now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It would take over.
    TakesOver,
    /// It would record that it could take over.
    Observes,
    /// It would do nothing.
    Waits(Obstacle),
}

/// Returns the next step.
pub fn decide(row: &Row<'_>, evidence: &Evidence<'_>) -> Step {
    let safe = if row.is_active {
        of_active(row, evidence)
    } else {
        of_standby(row, evidence)
    };
    safe.and_then(|step| permit(row, evidence, step))
        .unwrap_or_else(Step::Wait)
}

/// Decides as if the active cluster had died. `row` and `evidence` must be the standby's own.
pub fn verdict(row: &Row<'_>, evidence: &Evidence<'_>) -> Verdict {
    debug_assert!(!row.is_active, "only a standby can take over");
    let supposed = Evidence {
        peer: PeerCondition::Down,
        ..*evidence
    };
    match decide(row, &supposed) {
        Step::Write(_) | Step::StoreTakeover => Verdict::TakesOver,
        Step::Observe => Verdict::Observes,
        Step::Wait(obstacle) => Verdict::Waits(obstacle),
        // A standby whose peer is down gets none of these.
        Step::Rest | Step::Arm { .. } | Step::StoreAlone => Verdict::Waits(Obstacle::NotArmed),
    }
}

/// Returns the register if it shows that the standby has every acknowledged write. A switchover
/// does not change that.
pub fn armed_register<'a>(
    row: &Row<'_>,
    evidence: &Evidence<'a>,
) -> Result<&'a Register, Obstacle> {
    // These come first because they matter most to an operator who considers forcing a failover.
    if let Some(register) = evidence.register {
        if row.version < register.version {
            return Err(Obstacle::Superseded);
        }
        let ignores_alone = !row.is_active && mutant::is(Mutant::TakeoverOutOfSync);
        if register.state == State::Alone && !ignores_alone {
            return Err(Obstacle::Alone);
        }
    }
    if row.phase != SyncPhase::Guaranteed {
        return Err(Obstacle::NotInSync);
    }
    evidence.session.ok_or(Obstacle::NoHeartbeat)?;
    evidence.peer_session.ok_or(Obstacle::NoPeerHeartbeat)?;
    let register = evidence.register.ok_or(Obstacle::NotArmed)?;
    let has_ended = matches!(register.state, State::TakenOver | State::Revoked);
    if has_ended || register.policy != row.policy || !has_epoch(register, row) {
        return Err(Obstacle::NotArmed);
    }
    // The peer may have seen a restore of the witness that this cluster has missed.
    let has_sessions = has_session(register, row.here, evidence.session)
        && has_session(register, row.peer, evidence.peer_session);
    if !has_sessions {
        return Err(Obstacle::SessionEnded);
    }
    Ok(register)
}

fn permit(row: &Row<'_>, evidence: &Evidence<'_>, step: Step) -> Result<Step, Obstacle> {
    match &step {
        Step::Rest => Ok(step),
        _ if evidence.fitness == Fitness::Down => Err(Obstacle::Unfit),
        Step::Arm { .. } if row.is_paused => Err(Obstacle::Paused),
        // The peer's heartbeat may be left from an earlier session, which would waste the attempt.
        Step::Arm { .. } if evidence.peer == PeerCondition::Unobserved => {
            Err(Obstacle::NoPeerHeartbeat)
        }
        // Also while suspended, because the active cluster may be down when the suspension ends.
        Step::Arm { .. } => Ok(step),
        Step::Write(register) if register.state == State::InSync => Ok(step),
        // A degraded cluster is better than a dead one. But it may itself be the reason why a running
        // standby does not confirm, and continuing alone would keep that standby from replacing it.
        Step::Write(_)
            if evidence.fitness == Fitness::Degraded && evidence.peer != PeerCondition::Down =>
        {
            Err(Obstacle::Unfit)
        }
        Step::Write(_) if !row.is_active && row.is_cooling_down => Err(Obstacle::Cooldown),
        _ => match row.mode {
            Mode::Acting => Ok(step),
            Mode::Observing => Ok(Step::Observe),
            Mode::Suspended => Err(Obstacle::Suspended),
        },
    }
}

fn of_active(row: &Row<'_>, evidence: &Evidence<'_>) -> Result<Step, Obstacle> {
    let is_deposed = taken_over(row, evidence).is_some_and(|register| {
        row.version < register.version && has_session(register, row.peer, evidence.peer_session)
    });
    if is_deposed {
        return Err(Obstacle::Superseded);
    }
    let has_peer_failed = matches!(
        evidence.peer,
        PeerCondition::Down | PeerCondition::NotConfirming
    );
    if has_peer_failed && row.phase != SyncPhase::CatchingUp {
        return continue_alone(row, evidence);
    }
    if row.phase != SyncPhase::Guaranteed {
        return Err(Obstacle::NotInSync);
    }
    match armed_register(row, evidence) {
        // A switchover has made this cluster active.
        Ok(register) if register.version < row.version => {
            Ok(Step::Write(successor(row, register, State::InSync)))
        }
        Ok(_) => Ok(Step::Rest),
        Err(_) => arm(row, evidence),
    }
}

fn arm(row: &Row<'_>, evidence: &Evidence<'_>) -> Result<Step, Obstacle> {
    let own = evidence.session.ok_or(Obstacle::NoHeartbeat)?;
    let theirs = evidence.peer_session.ok_or(Obstacle::NoPeerHeartbeat)?;
    let sessions = [(row.here, own), (row.peer, theirs)];
    let claim = Register::following(evidence.register);
    let armed = Register {
        policy: row.policy.to_owned(),
        sessions: sessions.map(|(name, id)| (name.into(), id.into())).into(),
        ..successor(row, &claim, State::InSync)
    };
    Ok(Step::Arm { claim, armed })
}

fn continue_alone(row: &Row<'_>, evidence: &Evidence<'_>) -> Result<Step, Obstacle> {
    if !row.may_continue_alone {
        return Err(Obstacle::WaitsForStandby);
    }
    if mutant::is(Mutant::AloneWithoutRegister) {
        return Ok(Step::StoreAlone);
    }
    let register = own(row, evidence).ok_or(Obstacle::NotArmed)?;
    if row.version < register.version {
        return Err(Obstacle::Superseded);
    }
    // Under a new epoch the write is repeated, because that defeats a delayed attempt to arm.
    let is_granted = register.state == State::Alone
        && register.version == row.version
        && register.epoch() == row.epoch;
    if is_granted {
        Ok(Step::StoreAlone)
    } else {
        Ok(Step::Write(successor(row, register, State::Alone)))
    }
}

fn of_standby(row: &Row<'_>, evidence: &Evidence<'_>) -> Result<Step, Obstacle> {
    let has_won = taken_over(row, evidence).is_some_and(|won| won.version == row.next_version);
    if has_won && row.phase == SyncPhase::Guaranteed {
        return Ok(Step::StoreTakeover);
    }
    let register = armed_register(row, evidence)?;
    if evidence.peer != PeerCondition::Down {
        return Ok(Step::Rest);
    }
    Ok(Step::Write(Register {
        version: row.next_version,
        ..successor(row, register, State::TakenOver)
    }))
}

/// Returns the register if it was armed in this cluster's session, and under its policy.
fn own<'a>(row: &Row<'_>, evidence: &Evidence<'a>) -> Option<&'a Register> {
    evidence.register.filter(|register| {
        register.policy == row.policy && has_session(register, row.here, evidence.session)
    })
}

/// Returns the register if it also has the row's epoch, and the standby has won it.
fn taken_over<'a>(row: &Row<'_>, evidence: &Evidence<'a>) -> Option<&'a Register> {
    own(row, evidence)
        .filter(|register| register.state == State::TakenOver && has_epoch(register, row))
}

fn has_epoch(register: &Register, row: &Row<'_>) -> bool {
    row.epoch.is_some() && register.epoch() == row.epoch
}

fn has_session(register: &Register, cluster: &str, session: Option<&str>) -> bool {
    session.is_some() && register.sessions.get(cluster).map(String::as_str) == session
}

fn successor(row: &Row<'_>, register: &Register, state: State) -> Register {
    Register {
        version: row.version,
        active: row.here.to_owned(),
        state,
        epoch: row.epoch.unwrap_or_default().to_owned(),
        ..Register::following(Some(register))
    }
}
