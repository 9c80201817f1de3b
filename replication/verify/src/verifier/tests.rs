//! The machine alone: each test plays the driver, and supplies the responses and the time.

use std::{sync::Arc, time::Duration};

use namespaces::Namespace;
use proto_messages::temporal::api::enums::v1::WorkflowExecutionStatus;
use proto_replication::meridian::replication::v1::{
    CompareRunsResponse, ComparedRun, RunDifference, RunStanding, run_difference::Kind,
};
use tokio::time::Instant;

use super::*;
use crate::{error::ComparisonError, key::execution_of};

fn request() -> Verifier {
    Verifier::for_request(
        Arc::<Namespace>::default(),
        "east".into(),
        1,
        Instant::now(),
    )
}

fn state(workflow_id: &str, next_event_id: i64) -> RunStanding {
    RunStanding {
        execution: Some(execution_of(&(workflow_id.to_owned(), "run".to_owned()))),
        status: WorkflowExecutionStatus::Running.into(),
        next_event_id,
        ..Default::default()
    }
}

fn compared(run: &RunStanding, kind: Option<Kind>) -> ComparedRun {
    ComparedRun {
        run: Some(run.clone()),
        difference: kind.map(|kind| RunDifference {
            kind: kind.into(),
            ..Default::default()
        }),
    }
}

/// Passes changed runs to the verifier, and gives their comparison this result.
fn change(
    verifier: &mut Verifier,
    runs: &[RunStanding],
    result: Result<Option<Kind>, ComparisonError>,
) {
    let Some(Call::Compare(comparison)) = verifier.follow(runs.to_vec()).pop() else {
        panic!("the changed runs are not compared");
    };
    let result = result.map(|kind| runs.iter().map(|run| compared(run, kind)).collect());
    let calls = verifier.record(Response::Compared(comparison, result), Instant::now());
    assert!(calls.is_empty());
}

fn due(verifier: &Verifier, reread: Reread) -> Due {
    match verifier.recheck_now(reread).pop() {
        Some(Call::Recheck(_, due)) => due,
        _ => Due::default(),
    }
}

fn recheck(verifier: &mut Verifier, earlier: Vec<ComparedRun>, present: Vec<ComparedRun>) {
    let id = verifier.requested().namespace.id.clone();
    let response = Response::Rechecked(id, Ok(Rechecked { earlier, present }));
    verifier.record(response, Instant::now());
}

#[test]
fn a_request_waits_for_the_state_that_it_has_read_and_not_for_later_ones() {
    let (mut verifier, read, later) = (request(), state("busy", 5), state("busy", 9));
    change(
        &mut verifier,
        std::slice::from_ref(&read),
        Ok(Some(Kind::Behind)),
    );
    let needed = due(&verifier, Reread::Needed);
    assert_eq!(
        (needed.sighted, needed.plain.len()),
        (vec![read.clone()], 0)
    );
    assert_eq!(due(&verifier, Reread::All).plain.len(), 1);
    let present = vec![compared(&later, Some(Kind::Behind))];
    recheck(&mut verifier, vec![compared(&read, None)], present);
    assert_eq!(verifier.requested().lacking(), 0);
}

#[test]
fn a_change_replaces_the_state_that_a_request_waits_for() {
    let mut verifier = request();
    for next_event_id in [5, 9] {
        change(
            &mut verifier,
            &[state("busy", next_event_id)],
            Ok(Some(Kind::Behind)),
        );
    }
    assert_eq!(due(&verifier, Reread::Needed).sighted, [state("busy", 9)]);
}

#[test]
fn a_run_whose_comparison_has_failed_is_missing_until_one_succeeds() {
    let (mut verifier, run) = (request(), state("unknown", 5));
    let failure = ComparisonError::Unknown("east is down".to_owned());
    change(&mut verifier, std::slice::from_ref(&run), Err(failure));
    let report = |verifier: &Verifier| verifier.requested().report(&CompareRunsResponse::default());
    assert_eq!(report(&verifier).lacking_runs, 1);
    assert_eq!(due(&verifier, Reread::Needed).plain.len(), 1);
    recheck(&mut verifier, Vec::new(), vec![compared(&run, None)]);
    assert_eq!(report(&verifier).lacking_runs, 0);
}

#[test]
fn only_a_scrub_clears_damage_although_the_run_has_changed() {
    let mut verifier = request();
    change(
        &mut verifier,
        &[state("damaged", 5)],
        Ok(Some(Kind::Damaged)),
    );
    change(&mut verifier, &[state("damaged", 9)], Ok(None));
    assert_eq!(verifier.requested().lacking(), 1);
    let due = due(&verifier, Reread::Needed);
    assert_eq!((due.scrubbed.len(), due.sighted.len()), (1, 0));
    recheck(
        &mut verifier,
        Vec::new(),
        vec![compared(&state("damaged", 9), None)],
    );
    assert_eq!(verifier.requested().lacking(), 0);
}

#[test]
fn a_request_counts_the_runs_that_it_cannot_keep() {
    let mut verifier = request();
    let runs = Vec::from_iter((0..DIFFERING_MAX + 3).map(|n| state(&n.to_string(), 5)));
    change(&mut verifier, &runs, Ok(Some(Kind::Missing)));
    let kept = due(&verifier, Reread::Needed).sighted;
    assert_eq!(
        (kept.len(), verifier.requested().lacking()),
        (DIFFERING_MAX, runs.len())
    );
    let arrived = kept.iter().map(|run| compared(run, None));
    recheck(&mut verifier, arrived.collect(), Vec::new());
    assert_eq!(verifier.requested().lacking(), 3);
}

#[test]
fn the_standing_verifier_postpones_a_run_that_keeps_differing() {
    let (mut verifier, run, now) = (request(), state("behind", 5), Instant::now());
    change(
        &mut verifier,
        std::slice::from_ref(&run),
        Ok(Some(Kind::Behind)),
    );
    verifier.mode = Mode::Standing;
    assert_eq!(verifier.rechecks(now).len(), 1);
    recheck(
        &mut verifier,
        Vec::new(),
        vec![compared(&run, Some(Kind::Behind))],
    );
    let due_after = |seconds| verifier.rechecks(now + Duration::from_secs(seconds)).len();
    assert_eq!((due_after(1), due_after(60)), (0, 1));
    assert_eq!(
        verifier.requested().findings(),
        0,
        "the lag has not drained"
    );
}
