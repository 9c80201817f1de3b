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

/// The counter of runs that verification took for damaged or diverged, and replaced.
const REPLACED: &str = "meridian_verification_runs_replaced_total";

/// Checks that no run was replaced. `metrics` has each cluster's name and Prometheus text.
pub(crate) fn nothing_replaced(metrics: &[(&str, String)]) -> Judgement {
    let counted = metrics.iter().flat_map(|(cluster, text)| {
        let lines = text.lines();
        let lines = lines.filter(|line| line.starts_with(REPLACED) && !line.ends_with(" 0"));
        lines.map(move |line| format!("{cluster}: {line}"))
    });
    Judgement::of(
        Checker::Verification,
        "verification replaces no undamaged run",
        counted.collect(),
        format!("{} clusters", metrics.len()),
        "counters are not zero",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_run_fails() {
        let passes = |count: u32| {
            let text = format!("{REPLACED}{{remote_cluster=\"east\"}} {count}\n");
            nothing_replaced(&[("west", text)]).passed
        };
        assert!(passes(0));
        assert!(!passes(10));
    }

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
