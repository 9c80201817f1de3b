//! Whoever takes an activity over is told of all progress that was acknowledged.

use std::collections::BTreeMap;

use super::{Case, Checker, Judgement};
use crate::oracle::Op;

const RULE: &str = "the next activity attempt receives the last acknowledged heartbeat";

/// Checks every attempt against the earlier heartbeats that no forced failover can have lost.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    // Each run has one activity and one who reports: numbers rise.
    let mut acknowledged: BTreeMap<&str, u64> = BTreeMap::new();
    let (mut attempts, mut against) = (0, Vec::new());
    for call in case.calls.iter().filter(|call| case.must_survive(call)) {
        match &call.op {
            Op::Heartbeat { number } => {
                let last = acknowledged.entry(&call.run_id).or_default();
                *last = (*last).max(*number);
            }
            Op::Attempt { found } => {
                let Some(last) = acknowledged.get(call.run_id.as_str()) else {
                    continue;
                };
                attempts += 1;
                if found < last {
                    against.push(format!(
                        "{}: heartbeat {last} had already been acknowledged",
                        call.describe()
                    ));
                }
            }
            _ => {}
        }
    }
    if acknowledged.is_empty() {
        return None;
    }
    let good = format!("{attempts} attempts");
    Some(Judgement::of(
        Checker::Heartbeats,
        RULE,
        against,
        good,
        "attempts received a stale heartbeat",
    ))
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    fn judged(ops: Vec<Op>) -> Option<bool> {
        let mut case = case(good());
        let calls = (0..).zip(ops);
        case.calls = calls.map(|(at, op)| acknowledged(op, at)).collect();
        judge(&case).map(|judgement| judgement.passed)
    }

    #[test]
    fn after_a_forced_failover_only_heartbeats_of_the_winning_side_must_survive() {
        let passes = |heartbeat_ms| {
            let mut case = failed_over(good());
            case.calls = vec![
                acknowledged(Op::Heartbeat { number: 2 }, heartbeat_ms),
                acknowledged(Op::Attempt { found: 1 }, 30_000),
            ];
            judge(&case).is_none_or(|judgement| judgement.passed)
        };
        assert!(passes(10_000), "west was still active");
        assert!(!passes(25_000), "west forwarded it to east");
    }

    #[test]
    fn an_attempt_that_is_not_told_of_acknowledged_progress_fails() {
        let beat = |number| Op::Heartbeat { number };
        let attempt = |found| Op::Attempt { found };
        assert_eq!(judged(vec![attempt(0)]), None);
        assert_eq!(
            judged(vec![attempt(0), beat(1), beat(2), attempt(2)]),
            Some(true)
        );
        // One of which the answer was lost may have arrived.
        assert_eq!(judged(vec![attempt(0), beat(1), attempt(2)]), Some(true));
        assert_eq!(
            judged(vec![attempt(0), beat(1), beat(2), attempt(1)]),
            Some(false)
        );
        assert_eq!(judged(vec![attempt(0), beat(1), attempt(0)]), Some(false));
    }
}
