//! The server's standing verification raises no false alarm: once it is current, it reports no
//! difference between clusters that the other checkers found equal.

use proto_messages::meridian::replication::v1::{Verification, verification::State};

use super::{Checker, Judgement};

/// Checks the results of all directions. A result that is not current is ignored.
pub(crate) fn no_false_alarm(results: &[Verification]) -> Judgement {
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
    Judgement::of(
        Checker::Verification,
        "verification reports no difference between equal clusters",
        alarms.collect(),
        format!(
            "{} of {} results are current",
            current.count(),
            results.len()
        ),
        "directions report differences",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_current_result_with_a_difference_fails() {
        let passes = |state: State, is_current| {
            let result = Verification {
                state: state.into(),
                is_current,
                ..Default::default()
            };
            no_false_alarm(&[result]).passed
        };
        assert!(passes(State::Verified, true));
        assert!(passes(State::Different, false));
        assert!(!passes(State::Different, true));
    }
}
