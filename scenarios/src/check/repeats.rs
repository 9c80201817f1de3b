//! If no write may be lost, an activity whose completion was acknowledged is not attempted again.

use std::collections::BTreeMap;

use super::{Case, Checker, Judgement};
use crate::{
    definition::Loss,
    oracle::{Call, Op},
};

/// Returns `None` if writes may be lost, or if no activity completed.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let (mut completed, mut against) = (BTreeMap::<_, &Call>::new(), Vec::new());
    for call in case.calls.iter().filter(|call| call.acknowledged()) {
        if let Op::Activity { activity_id } = &call.op
            && let Some(first) = completed.insert((&call.run_id, activity_id), call)
        {
            against.push(format!("{}, after {}", call.describe(), first.describe()));
        }
    }
    (case.loss == Loss::None && !completed.is_empty()).then(|| {
        Judgement::of(
            Checker::RepeatedActivities,
            "no activity completes again after an acknowledged completion",
            against,
            format!("{} activities", completed.len()),
            "activities completed twice",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    #[test]
    fn a_second_acknowledged_completion_fails() {
        let passes = |ids: [&str; 2]| {
            let mut case = case(good());
            let op = |id: &str| Op::Activity {
                activity_id: id.to_owned(),
            };
            case.calls = ids.map(|id| acknowledged(op(id), 1)).into();
            judge(&case).expect("an activity").passed
        };
        assert!(passes(["1", "2"]));
        assert!(!passes(["1", "1"]));
    }
}
