//! What a cluster's fitness and the operator's policy change in a decision.

use namespaces_keys::SyncPhase;
use replication_witness_rules::{
    Evidence, Fitness, Mode, Obstacle, PeerCondition, Register, Row, State, Step, Verdict, decide,
    verdict,
};

use crate::model::armed;

const STANDBY: Row<'static> = Row {
    here: "east",
    peer: "west",
    is_active: false,
    version: 1,
    next_version: 2,
    phase: SyncPhase::Guaranteed,
    epoch: Some("1"),
    policy: "on",
    mode: Mode::Acting,
    may_continue_alone: true,
    is_cooling_down: false,
    is_paused: false,
};

const ACTIVE: Row<'static> = Row {
    here: "west",
    peer: "east",
    is_active: true,
    ..STANDBY
};

fn evidence(register: &Register, fitness: Fitness, peer: PeerCondition) -> Evidence<'_> {
    Evidence {
        register: Some(register),
        session: Some("1"),
        peer_session: Some("1"),
        fitness,
        peer,
    }
}

fn restricted(row: Row<'_>) -> impl Iterator<Item = Row<'_>> {
    let modes = [Mode::Acting, Mode::Observing, Mode::Suspended];
    modes.into_iter().flat_map(move |mode| {
        (0..8).map(move |bits| Row {
            mode,
            may_continue_alone: bits & 1 == 0,
            is_cooling_down: bits & 2 != 0,
            is_paused: bits & 4 != 0,
            ..row
        })
    })
}

/// Asserts that every restriction either leaves the step as it is or withholds it. The model lets any
/// step be dropped, so its results then hold under every restriction too.
pub fn assert_only_withheld(row: Row<'_>, unrestricted: Evidence<'_>) {
    let expected = decide(&row, &unrestricted);
    let peers: &[_] = match unrestricted.peer {
        PeerCondition::Down if row.is_active => {
            &[PeerCondition::Down, PeerCondition::NotConfirming]
        }
        PeerCondition::Down => &[PeerCondition::Down],
        _ => &[PeerCondition::Up, PeerCondition::Unobserved],
    };
    for row in restricted(row) {
        for fitness in [Fitness::Healthy, Fitness::Degraded, Fitness::Down] {
            for &peer in peers {
                let evidence = Evidence {
                    fitness,
                    peer,
                    ..unrestricted
                };
                let step = decide(&row, &evidence);
                let is_withheld = matches!(step, Step::Wait(_) | Step::Observe);
                assert!(is_withheld || step == expected, "{row:?} {evidence:?}");
            }
        }
    }
}

#[test]
fn a_degraded_cluster_acts_only_against_a_peer_that_is_down() {
    let register = armed();
    let step = |row, peer| decide(row, &evidence(&register, Fitness::Degraded, peer));
    let writes = |step, state| matches!(step, Step::Write(written) if written.state == state);
    assert!(writes(
        step(&STANDBY, PeerCondition::Down),
        State::TakenOver
    ));
    assert!(writes(step(&ACTIVE, PeerCondition::Down), State::Alone));
    assert_eq!(
        step(&ACTIVE, PeerCondition::NotConfirming),
        Step::Wait(Obstacle::Unfit)
    );
}

#[test]
fn the_verdict_names_the_restriction_that_prevents_a_takeover() {
    let register = armed();
    for row in restricted(STANDBY) {
        let of = |fitness| verdict(&row, &evidence(&register, fitness, PeerCondition::Up));
        let expected = match row.mode {
            _ if row.is_cooling_down => Verdict::Waits(Obstacle::Cooldown),
            Mode::Acting => Verdict::TakesOver,
            Mode::Observing => Verdict::Observes,
            Mode::Suspended => Verdict::Waits(Obstacle::Suspended),
        };
        assert_eq!(of(Fitness::Healthy), expected, "{row:?}");
        assert_eq!(of(Fitness::Degraded), expected, "{row:?}");
        assert_eq!(of(Fitness::Down), Verdict::Waits(Obstacle::Unfit));
    }
}

#[test]
fn a_suspended_namespace_is_armed_but_does_not_continue_alone() {
    let row = Row {
        mode: Mode::Suspended,
        ..ACTIVE
    };
    let step =
        |register: Register, peer| decide(&row, &evidence(&register, Fitness::Healthy, peer));
    assert!(matches!(
        step(Register::default(), PeerCondition::Up),
        Step::Arm { .. }
    ));
    assert_eq!(
        step(armed(), PeerCondition::Down),
        Step::Wait(Obstacle::Suspended)
    );
}
