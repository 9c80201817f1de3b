//! Whoever takes an activity over is told of all progress that was acknowledged.

use std::collections::BTreeMap;

use super::{Case, Checker, Judgement};
use crate::{definition::Loss, oracle::Op};

const RULE: &str = "the next activity attempt receives the last acknowledged heartbeat";

/// Checks every attempt against the earlier heartbeats that no forced failover can have lost.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    // Each run has one activity and one who reports: numbers rise. After a forced failover, each
    // branch may have scheduled its own activity, and heartbeats belong to one of them.
    let may_fork = case.loss == Loss::AccountedFor;
    let mut acknowledged: BTreeMap<(&str, Option<i64>), u64> = BTreeMap::new();
    let (mut attempts, mut against) = (0, Vec::new());
    for call in case.calls.iter().filter(|call| case.must_survive(call)) {
        let activity = |at: &i64| (call.run_id.as_str(), may_fork.then_some(*at));
        match &call.op {
            Op::Heartbeat {
                number,
                scheduled_ms,
            } => {
                let last = acknowledged.entry(activity(scheduled_ms)).or_default();
                *last = (*last).max(*number);
            }
            Op::Attempt {
                found,
                scheduled_ms,
            } => {
                let Some(last) = acknowledged.get(&activity(scheduled_ms)) else {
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

    fn beat(number: u64) -> Op {
        let scheduled_ms = 1;
        Op::Heartbeat {
            number,
            scheduled_ms,
        }
    }

    fn attempt(found: u64) -> Op {
        let scheduled_ms = 1;
        Op::Attempt {
            found,
            scheduled_ms,
        }
    }

    #[test]
    fn only_a_forced_failover_gives_a_run_a_second_activity() {
        let passes = |mut case: Case| {
            let other = Op::Attempt {
                found: 0,
                scheduled_ms: 2,
            };
            case.calls = vec![acknowledged(beat(2), 25_000), acknowledged(other, 30_000)];
            judge(&case).unwrap().passed
        };
        assert!(passes(failed_over(good())));
        assert!(!passes(case(good())));
    }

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
                acknowledged(beat(2), heartbeat_ms),
                acknowledged(attempt(1), 30_000),
            ];
            judge(&case).is_none_or(|judgement| judgement.passed)
        };
        assert!(passes(10_000), "west was still active");
        assert!(!passes(25_000), "west forwarded it to east");
    }

    #[test]
    fn an_attempt_that_is_not_told_of_acknowledged_progress_fails() {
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
