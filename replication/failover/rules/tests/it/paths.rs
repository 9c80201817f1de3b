//! Follows each procedure through every combination of results.

use replication_failover_rules::{Status::*, *};

const ROW: Row = Row {
    active: Active::Unchanged,
    pause: Pause::None,
    admits_handover: true,
    has_same_protection: true,
};

/// Returns the steps before each occurrence of `wanted`.
fn paths_to<P: Procedure<Action: Copy + PartialEq>>(
    procedure: P,
    wanted: P::Action,
) -> Vec<Vec<(P::Action, Status)>> {
    let mut found = Vec::new();
    let mut open = vec![Vec::new()];
    while let Some(path) = open.pop() {
        let results = Vec::from_iter(
            path.iter()
                .map(|&(_, status)| StepResult { status, row: ROW }),
        );
        let Step::Act(action) = next(&procedure, &results) else {
            continue;
        };
        open.extend(
            [Succeeded, Failed, Unknown].map(|status| [&path[..], &[(action, status)]].concat()),
        );
        if action == wanted {
            found.push(path);
        }
    }
    found
}

/// Asserts that `wanted` is reached, and only after these actions have succeeded in this order.
fn assert_only_after<P: Procedure<Action: Copy + PartialEq + std::fmt::Debug>>(
    procedure: P,
    wanted: P::Action,
    earlier: &[P::Action],
) {
    let paths = paths_to(procedure, wanted);
    assert!(!paths.is_empty());
    for path in paths {
        let mut steps = path.iter();
        assert!(
            earlier
                .iter()
                .all(|action| steps.any(|step| *step == (*action, Succeeded))),
            "{path:?}"
        );
    }
}

fn request(kind: Kind) -> Request {
    Request {
        kind,
        mode: Mode::Apply,
        accepts_unknown: true,
    }
}

#[test]
fn a_dry_run_writes_nothing_and_a_switchover_never_forces() {
    for kind in [
        Kind::Switchover,
        Kind::Forced,
        Kind::ForcedWithoutLoss,
        Kind::Recovery,
    ] {
        let dry_run = Request {
            mode: Mode::DryRun,
            ..request(kind)
        };
        assert!(paths_to(dry_run, RequestAction::Force).is_empty());
    }
    assert!(paths_to(Handover(Mode::DryRun), HandoverAction::PauseWrites).is_empty());
    assert!(paths_to(request(Kind::Switchover), RequestAction::Force).is_empty());
}

#[test]
fn a_failover_is_forced_only_within_the_operators_limits() {
    use RequestAction::*;
    for kind in [Kind::Forced, Kind::ForcedWithoutLoss] {
        assert_only_after(request(kind), Force, &[CheckActive, Preflight, CheckLoss]);
    }
    assert_only_after(
        request(Kind::Recovery),
        Force,
        &[CheckActive, CheckRecovery],
    );
    for accepts_unknown in [false, true] {
        let lossless = Request {
            accepts_unknown,
            ..request(Kind::ForcedWithoutLoss)
        };
        for path in paths_to(lossless, Force) {
            if path.contains(&(CheckEveryRun, Succeeded)) {
                let fallback = [
                    (Delegate, Failed),
                    (CompareAgain, Succeeded),
                    (CheckLoss, Succeeded),
                ];
                assert!(accepts_unknown && path.ends_with(&fallback), "{path:?}");
            }
        }
    }
}

#[test]
fn a_guarantee_rests_on_a_comparison_after_responses_began_to_wait() {
    use GuaranteeAction::*;
    for procedure in [Guarantee::Establish, Guarantee::Renew] {
        let evidence = [
            AwaitDiscard,
            IdentifyDatabases,
            Compare,
            StoreEnforced,
            AwaitConfirmation,
            CompareChanges,
        ];
        assert_only_after(procedure, StoreGuaranteed, &evidence);
    }
    assert_only_after(Guarantee::Establish, StoreEnforced, &[AwaitConfirmation]);
}

/// The model in `replication-witness-rules` assumes this order.
#[test]
fn arming_claims_the_register_before_it_replaces_the_epoch() {
    use ArmingAction::*;
    assert_only_after(Arming, Arm, &[Compare, Claim, StoreEpoch, AwaitEpoch]);
}

#[test]
fn no_automatic_write_is_due_after_the_protection_has_changed() {
    let changed = Row {
        has_same_protection: false,
        ..ROW
    };
    for write in [Write::TakeOver, Write::Phase] {
        assert_eq!(write.settled(ROW, Failed), None);
        assert_eq!(write.settled(changed, Failed), Some(Failed));
    }
    // Of two controllers, only the one whose write may have committed records a takeover.
    let taken = Row {
        active: Active::Forced,
        ..changed
    };
    assert_eq!(Write::TakeOver.settled(taken, Failed), Some(Failed));
    assert_eq!(Write::TakeOver.settled(taken, Unknown), Some(Succeeded));
}
