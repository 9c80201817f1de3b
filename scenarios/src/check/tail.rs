//! When the active cluster's disk is destroyed, exactly the unreplicated tail may be lost.
//!
//! The tail is the set of acknowledged writes that the failover target is missing at the failover.
//! The runner excuses those, and the other checkers require every other write. This checker
//! verifies that the excused writes are a tail: no later signal to the same workflow was
//! replicated. `limits.rpo` bounds their age.

use super::{Checker, Judgement};
use crate::oracle::{Call, Op};

/// Checks the `missing` calls against all `calls` up to the failover. `read_from_ms` is the start
/// of the period whose calls were looked up on the target.
pub(crate) fn lost_only_tail(calls: &[Call], missing: &[Call], read_from_ms: u64) -> Judgement {
    let is_signal = |call: &&Call| matches!(call.op, Op::Signal { .. });
    // An earlier attempt that failed may be the one that was applied.
    let first_sent_ms = |call: &Call| {
        let attempts = calls.iter().filter(|other| other.op == call.op);
        attempts.map(Call::sent_ms).min().unwrap_or_default()
    };
    let replicated: Vec<&Call> = calls
        .iter()
        .filter(is_signal)
        .filter(|call| call.acknowledged() && call.at_ms >= read_from_ms && !missing.contains(call))
        .collect();
    let gaps = missing.iter().filter(is_signal).filter_map(|lost| {
        let later = replicated.iter().find(|call| {
            call.workflow_id == lost.workflow_id && first_sent_ms(call) > lost.at_ms
        })?;
        let (lost, later) = (lost.describe(), later.describe());
        Some(format!("{lost} is missing, but the later {later} is not"))
    });
    Judgement::of(
        Checker::AcknowledgedWrites,
        "only the unreplicated tail is lost with the disk",
        gaps.collect(),
        format!("{} acknowledged writes were unreplicated", missing.len()),
        "lost writes are followed by replicated writes",
    )
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    #[test]
    fn a_gap_before_a_replicated_signal_fails() {
        let calls = [10, 20, 30].map(|at_ms| {
            let name = format!("s{at_ms}");
            acknowledged(Op::Signal { name }, at_ms)
        });
        assert!(lost_only_tail(&calls, &[], 0).passed);
        assert!(lost_only_tail(&calls, &calls[1..], 0).passed);
        assert!(!lost_only_tail(&calls, &calls[1..2], 0).passed);
    }
}
