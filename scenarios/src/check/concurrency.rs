//! A task queue runs no more attempts at once than its limits allow, and loses no slot.

use std::{collections::BTreeMap, num::NonZeroU32};

use super::{Case, Checker, Judgement};
use crate::{
    definition::Loss,
    oracle::{Call, Op},
};

/// The limits of the workload's task queue.
pub(crate) const LIMIT_TOTAL: u8 = 4;
pub(crate) const LIMIT_PER_KEY: NonZeroU32 = NonZeroU32::new(2).unwrap();

/// An attempt as its worker ran it.
struct Attempt<'a> {
    begin_ms: u64,
    end_ms: u64,
    workflow_id: &'a str,
    fairness_key: &'a str,
}

/// Returns `None` if the drill has no such task queue.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let groups = attempts_by_version(&case.calls, case.loss);
    let mut faults = Vec::from_iter(groups.values().flat_map(|group| excesses(group)));
    let mut has_last_reading = false;
    for call in &case.calls {
        if let Op::SlotsLeft { in_use } = call.op {
            has_last_reading = true;
            faults.extend(match (in_use, &call.error) {
                (Some(0), _) => None,
                (Some(count), _) => Some(format!("slots in use without an attempt: {count}")),
                (None, error) => Some(format!("the slots are unknown: {}", error.as_ref()?)),
            });
        }
    }
    let count: usize = groups.values().map(Vec::len).sum();
    (has_last_reading || 0 < count).then(|| {
        Judgement::of(
            Checker::ConcurrencyLimits,
            "a task queue runs no more attempts at once than its limits allow, and frees every slot",
            faults,
            format!("{count} attempts"),
            "violations",
        )
    })
}

/// A failover that may lose writes may lose starts, so the limits then hold only within each
/// failover version. Otherwise all attempts form one group.
fn attempts_by_version(calls: &[Call], loss: Loss) -> BTreeMap<Option<i64>, Vec<Attempt<'_>>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for call in calls {
        let Op::LimitedAttempt {
            fairness_key,
            ran_ms,
            failover_version,
        } = &call.op
        else {
            continue;
        };
        let group = match (loss, failover_version) {
            (Loss::None, _) => None,
            (Loss::AccountedFor, Some(version)) => Some(*version),
            (Loss::AccountedFor, None) => continue,
        };
        // Both recorded times are rounded down, so each end of the attempt gives up a millisecond.
        let begin_ms = call.at_ms.saturating_sub(call.took_ms);
        groups.entry(group).or_default().push(Attempt {
            begin_ms: begin_ms + 1,
            end_ms: (begin_ms + ran_ms).saturating_sub(1),
            workflow_id: &call.workflow_id,
            fairness_key,
        });
    }
    groups
}

/// Describes each start that exceeded a limit.
fn excesses(attempts: &[Attempt<'_>]) -> Vec<String> {
    let mut in_order = Vec::from_iter(attempts);
    in_order.sort_by_key(|attempt| attempt.begin_ms);
    let mut running: Vec<&Attempt<'_>> = Vec::new();
    let mut found = Vec::new();
    for attempt in in_order {
        running.retain(|other| attempt.begin_ms < other.end_ms);
        running.push(attempt);
        let of_key = (running.iter()).filter(|other| other.fairness_key == attempt.fairness_key);
        if usize::from(LIMIT_TOTAL) < running.len()
            || (LIMIT_PER_KEY.get() as usize) < of_key.count()
        {
            let names = running
                .iter()
                .map(|it| format!("{} ({:?})", it.workflow_id, it.fairness_key));
            let names = Vec::from_iter(names).join(", ");
            found.push(format!(
                "at {} ms these ran at once: {names}",
                attempt.begin_ms
            ));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ran(key: &str, begin_ms: u64, failover_version: i64) -> Call {
        Call {
            at_ms: begin_ms + 900,
            took_ms: 900,
            cluster: String::new(),
            op: Op::LimitedAttempt {
                fairness_key: key.to_owned(),
                ran_ms: 500,
                failover_version: Some(failover_version),
            },
            workflow_id: format!("{key}{begin_ms}"),
            run_id: String::new(),
            error: None,
        }
    }

    fn count(calls: &[Call], loss: Loss) -> usize {
        let groups = attempts_by_version(calls, loss);
        groups.values().flat_map(|group| excesses(group)).count()
    }

    #[test]
    fn only_attempts_that_run_at_the_same_time_count() {
        let third_at = |ms| [ran("a", 0, 1), ran("a", 100, 1), ran("a", ms, 1)];
        assert_eq!(count(&third_at(500), Loss::None), 0);
        assert_eq!(count(&third_at(490), Loss::None), 1);
        let five = ["a", "b", "c", "d", "e"].map(|key| ran(key, 0, 1));
        assert_eq!(count(&five[..4], Loss::None), 0);
        assert_eq!(count(&five, Loss::None), 1);
    }

    #[test]
    fn only_a_failover_with_loss_excuses_an_excess() {
        let calls = [ran("a", 0, 1), ran("a", 0, 1), ran("a", 100, 2)];
        assert_eq!(count(&calls, Loss::None), 1);
        assert_eq!(count(&calls, Loss::AccountedFor), 0);
    }
}
