//! Clients retry until a call succeeds, so the other checkers pass even if most attempts fail.

use std::collections::BTreeMap;

use super::{Checker, Judgement};
use crate::oracle::{Call, Op};

const FAILED_PERCENT_MAX: usize = 10;

/// Checks the share of starts and signals that failed, counting each attempt.
pub(crate) fn few_failed_calls(calls: &[Call]) -> Judgement {
    // A probe gives up after a second, which the write pause measures.
    let is_client = |call: &&Call| {
        matches!(call.op, Op::Start | Op::Signal { .. }) && !call.workflow_id.starts_with("probe-")
    };
    let calls = Vec::from_iter(calls.iter().filter(is_client));
    let mut causes = BTreeMap::<_, (usize, &str)>::new();
    for call in &calls {
        let Some(error) = &call.error else { continue };
        let code = error.split(':').next().unwrap_or_default();
        // These describe the workflow, and are correct responses.
        if !matches!(code, "NotFound" | "AlreadyExists") {
            causes.entry((&call.cluster, code)).or_insert((0, error)).0 += 1;
        }
    }
    let failed: usize = causes.values().map(|(count, _)| count).sum();
    let evidence = causes
        .iter()
        .map(|((cluster, _), (count, example))| format!("{count} in {cluster}, such as {example}"));
    Judgement {
        rule: "few client calls fail".to_owned(),
        passed: failed * 100 <= calls.len() * FAILED_PERCENT_MAX,
        finding: format!(
            "{failed} of {} starts and signals failed (limit {FAILED_PERCENT_MAX} %)",
            calls.len()
        ),
        evidence: evidence.collect(),
        checker: Checker::NoFailedCalls,
    }
}

#[cfg(test)]
mod tests {
    use super::{super::crafted::*, *};

    #[test]
    fn more_than_a_tenth_of_failed_attempts_fails() {
        let check = |failures, error: &str| {
            let mut calls = vec![acknowledged(Op::Start, 0); 100];
            for call in &mut calls[..failures] {
                call.error = Some(error.to_owned());
            }
            few_failed_calls(&calls)
        };
        assert!(check(10, "Unavailable: x").passed);
        assert!(check(50, "NotFound: x").passed);
        let failed = check(11, "Unavailable: x");
        assert!(!failed.passed);
        assert_eq!(failed.evidence, ["11 in west, such as Unavailable: x"]);
    }
}
