//! A query is answered with at least all that was acknowledged before it was asked.

use std::collections::{BTreeMap, BTreeSet};

use super::{Case, Checker, Judgement};
use crate::{definition::Loss, oracle::Op};

/// Judges every answer; `None` if there are none, or if signals may be lost.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let mut signals: BTreeMap<&str, Vec<(u64, &str)>> = BTreeMap::new();
    for call in case.calls.iter().filter(|call| call.acknowledged()) {
        if let Op::Signal { name } = &call.op {
            let of_workflow = signals.entry(&call.workflow_id).or_default();
            of_workflow.push((call.at_ms, name));
        }
    }
    let (mut answers, mut against) = (0, Vec::new());
    for call in case.calls.iter().filter(|call| call.acknowledged()) {
        let Op::Query { signals: told } = call.op else {
            continue;
        };
        answers += 1;
        let asked_ms = call.at_ms.saturating_sub(call.took_ms);
        let of_workflow = signals.get(call.workflow_id.as_str()).into_iter().flatten();
        let before: BTreeSet<&str> = of_workflow
            .filter(|(at_ms, _)| *at_ms < asked_ms)
            .map(|(_, name)| *name)
            .collect();
        if told < before.len() as u64 {
            let known = before.len();
            against.push(format!(
                "{}; {known} had already been acknowledged",
                call.describe()
            ));
        }
    }
    (answers > 0 && case.loss == Loss::None).then(|| {
        Judgement::of(
            Checker::Queries,
            "queries reflect every write acknowledged before them",
            against,
            format!("{answers} responses"),
            "responses are stale",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    #[test]
    fn an_answer_that_lacks_an_earlier_signal_fails() {
        let mut case = case(good());
        assert!(judge(&case).is_none());
        let mut query = |signals, at_ms| {
            case.calls.push(acknowledged(Op::Query { signals }, at_ms));
            judge(&case).expect("there are answers").passed
        };
        assert!(query(0, 15), "the signal came at 20");
        assert!(query(1, 40));
        assert!(!query(0, 40));
    }
}
