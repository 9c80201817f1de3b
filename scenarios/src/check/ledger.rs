//! The product's ledger and the surviving histories together hold every acknowledged write, and the
//! ledger's dispositions agree with those histories.

mod disposition;

use proto_failover::meridian::failover::v1::{CoverageState, LedgerCoverage, LedgerEntry};
use proto_messages::temporal::api::enums::v1::EventType;

use super::{Case, Checker, Histories, Holdings, Judgement, lost};
use crate::oracle::{Call, Op};

/// Checks the entries of all clusters.
pub(crate) fn ledger_is_complete(
    case: &Case,
    surviving: &Histories,
    entries: &[LedgerEntry],
) -> Judgement {
    // A write that is in no branch fails the checker of acknowledged writes, or has expired.
    let preserved = Holdings::of_branches(&case.losing);
    let mut missing = lost(&case.calls, &Holdings::of(surviving));
    missing.retain(|call| call.op != Op::Delete && preserved.hold(call));
    let unlisted = missing
        .iter()
        .filter(|call| !entries.iter().any(|entry| records(entry, call)));
    let mut against: Vec<_> = unlisted
        .map(|call| format!("no entry for {}", call.describe()))
        .collect();
    against.extend(entries.iter().filter_map(|entry| {
        let LedgerEntry {
            workflow_id,
            run_id,
            event_id,
            version,
            recorder,
            ..
        } = entry;
        let fault = disposition::contradiction(entry, surviving)?;
        Some(format!(
            "{workflow_id} run {run_id}, event {event_id} of version {version} ({}, recorded by \
             {recorder}): {fault}",
            entry.event_type().as_str_name()
        ))
    }));
    Judgement::of(
        Checker::Ledger,
        "the ledger lists every acknowledged write that the winning histories are missing",
        against,
        format!(
            "{} entries cover all {} such writes",
            entries.len(),
            missing.len()
        ),
        "writes have no entry, or a wrong one",
    )
}

/// Checks the forced failovers that ended the `restored` failover versions.
pub(crate) fn restores_are_incomplete(restored: &[i64], coverage: &[LedgerCoverage]) -> Judgement {
    let complete = coverage
        .iter()
        .filter(|c| restored.contains(&c.source_version) && c.state() == CoverageState::Complete);
    Judgement::of(
        Checker::Ledger,
        "no ledger is complete after a restore of the active cluster",
        complete
            .map(|c| format!("failover {} from {}", c.operation_id, c.source_cluster))
            .collect(),
        format!("{} such failovers", restored.len()),
        "ledgers are complete",
    )
}

fn records(entry: &LedgerEntry, call: &Call) -> bool {
    let is = |kind| entry.event_type() == kind && entry.workflow_id == call.workflow_id;
    let is_of_run = |kind| is(kind) && entry.run_id == call.run_id;
    match &call.op {
        Op::Start => is_of_run(EventType::WorkflowExecutionStarted),
        Op::Reset { new_run_id } => entry.run_id == *new_run_id,
        Op::Signal { name } => is(EventType::WorkflowExecutionSignaled) && entry.name == *name,
        Op::Cancel { reason } => {
            is(EventType::WorkflowExecutionCancelRequested) && entry.name == *reason
        }
        Op::Terminate { reason } => {
            is(EventType::WorkflowExecutionTerminated) && entry.name == *reason
        }
        Op::AcceptUpdate { update_id } => {
            is(EventType::WorkflowExecutionUpdateAccepted) && entry.update_id == *update_id
        }
        Op::CompleteUpdate { update_id, .. } => {
            is(EventType::WorkflowExecutionUpdateCompleted) && entry.update_id == *update_id
        }
        Op::WorkflowTask {
            started_event_id, ..
        } => {
            is_of_run(EventType::WorkflowTaskCompleted)
                && entry.started_event_id == *started_event_id
        }
        Op::Activity { activity_id } => {
            is_of_run(EventType::ActivityTaskCompleted) && entry.name == *activity_id
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use proto_failover::meridian::failover::v1::Disposition;

    use super::{
        super::{LosingBranch, crafted::*},
        *,
    };

    #[test]
    fn a_lost_signal_needs_an_entry_that_agrees_with_the_history() {
        let mut case = failed_over(history(vec![started(), completed()]));
        case.losing.push(LosingBranch {
            cluster: "west".into(),
            run: ("order-1".into(), "run-1".into()),
            events: good(),
        });
        let entry = |disposition: Disposition| LedgerEntry {
            workflow_id: "order-1".into(),
            run_id: "run-1".into(),
            event_id: 3,
            version: 1,
            event_type: EventType::WorkflowExecutionSignaled.into(),
            name: "s1".into(),
            disposition: disposition.into(),
            reapplied_run_id: "run-1".into(),
            reapplied_event_id: 2,
            ..Default::default()
        };
        let passes =
            |entries: &[LedgerEntry]| ledger_is_complete(&case, &case.clusters[1], entries).passed;
        assert!(passes(&[entry(Disposition::Discarded)]));
        assert!(!passes(&[]));
        for wrong in [
            Disposition::Kept,
            Disposition::Reapplied,
            Disposition::Superseded,
            Disposition::Pending,
        ] {
            assert!(!passes(&[entry(wrong)]), "{wrong:?}");
        }
    }

    #[test]
    fn only_the_failover_after_a_restore_must_be_incomplete() {
        let passes = |source_version, state: CoverageState| {
            let coverage = LedgerCoverage {
                source_version,
                state: state.into(),
                ..Default::default()
            };
            restores_are_incomplete(&[11], &[coverage]).passed
        };
        assert!(passes(11, CoverageState::SourceLost) && passes(2, CoverageState::Complete));
        assert!(!passes(11, CoverageState::Complete));
    }

    #[test]
    fn an_event_that_survives_has_only_one_right_disposition() {
        use Disposition::{Discarded, Kept, Reapplied, Superseded};
        let case = failed_over(good());
        let (signal, close) = (
            EventType::WorkflowExecutionSignaled,
            EventType::WorkflowExecutionCompleted,
        );
        // The history has the signal as event 2, and the close as event 3, both of version 1.
        for (kind, event_id, version, right) in [
            (signal, 2, 1, Kept),
            (signal, 7, 0, Reapplied),
            (close, 3, 1, Kept),
            (close, 3, 0, Superseded),
        ] {
            for disposition in [Kept, Reapplied, Superseded, Discarded] {
                let entry = LedgerEntry {
                    workflow_id: "order-1".into(),
                    run_id: "run-1".into(),
                    event_id,
                    version,
                    event_type: kind.into(),
                    name: "s1".into(),
                    disposition: disposition.into(),
                    reapplied_run_id: "run-1".into(),
                    reapplied_event_id: 2,
                    ..Default::default()
                };
                let passed = ledger_is_complete(&case, &case.clusters[1], &[entry]).passed;
                assert_eq!(passed, disposition == right, "{kind:?} {disposition:?}");
            }
        }
    }
}
