//! The server's standing verification becomes current, reports no difference between clusters that
//! the other checkers found equal, and replaces no undamaged run. Missing evidence is a failure.

use proto_replication::meridian::replication::v1::{
    ReplacedCopy, Verification, verification::State,
};
use tonic::Status;

use super::{Checker, Judgement};

/// Checks that each direction between `clusters` has a current result without differences.
pub(crate) fn no_false_alarm(clusters: &[&str], results: &[Verification]) -> Judgement {
    let current = results.iter().filter(|result| result.is_current);
    let alarms = current.clone().filter(|result| {
        result.state() == State::Different
            || result.differing_runs > 0
            || !result.differing_settings.is_empty()
    });
    let alarms = alarms.map(|result| {
        format!(
            "{} to {}: {} runs and the settings {:?} differ: {:?}",
            result.from_cluster,
            result.to_cluster,
            result.differing_runs,
            result.differing_settings,
            result.findings.first()
        )
    });
    let mut against: Vec<_> = alarms.collect();
    for from in clusters {
        for to in clusters.iter().filter(|to| *to != from) {
            let mut results = results.iter();
            match results.find(|r| r.from_cluster == *from && r.to_cluster == *to) {
                Some(result) if result.is_current => {}
                Some(stale) => {
                    against.push(format!("{from} to {to}: not current: {}", stale.detail))
                }
                None => against.push(format!("{from} to {to}: no result")),
            }
        }
    }
    Judgement::of(
        Checker::Verification,
        "verification reports no difference between equal clusters",
        against,
        format!(
            "{} of {} results are current",
            current.count(),
            results.len()
        ),
        "directions report differences or have no current result",
    )
}

/// The reason of a copy that a deposed cluster has discarded. No verification made it, and the
/// checker of acknowledged writes fails if it had a confirmed one.
const DISCARDED: &str = "its last writes were not confirmed before a takeover";

/// Checks that no cluster keeps a replaced copy. Copies are stored, so they show the repairs of
/// every process, also from before a restart.
pub(crate) fn nothing_replaced(
    clusters: &[(&str, Result<Vec<ReplacedCopy>, Status>)],
) -> Judgement {
    let mut against = Vec::new();
    for (cluster, copies) in clusters {
        match copies {
            Ok(copies) => {
                against.extend(
                    copies
                        .iter()
                        .filter(|c| c.reason != DISCARDED)
                        .map(|c| format!("{cluster}: {}: {}", c.id, c.reason)),
                );
            }
            Err(status) => against.push(format!("{cluster}: {status}")),
        }
    }
    Judgement::of(
        Checker::Verification,
        "verification replaces no undamaged run",
        against,
        format!("{} clusters", clusters.len()),
        "runs were replaced, or their list cannot be read",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_run_or_an_unreadable_list_fails() {
        let passes = |copies| nothing_replaced(&[("west", copies)]).passed;
        assert!(passes(Ok(Vec::new())));
        assert!(!passes(Ok(vec![ReplacedCopy::default()])));
        assert!(!passes(Err(Status::unavailable("down"))));
    }

    #[test]
    fn every_direction_needs_a_current_result_without_a_difference() {
        let result = |from: &str, to: &str, state: State, is_current| Verification {
            from_cluster: from.to_owned(),
            to_cluster: to.to_owned(),
            state: state.into(),
            is_current,
            ..Default::default()
        };
        let passes = |to, state, is_current| {
            let back = result("east", "west", State::Verified, true);
            let results = [back, result("west", to, state, is_current)];
            no_false_alarm(&["west", "east"], &results).passed
        };
        assert!(passes("east", State::Verified, true));
        assert!(!passes("east", State::Verified, false));
        assert!(!passes("east", State::Different, true));
        assert!(!passes("north", State::Verified, true));
    }
}
