//! Every Nexus operation of a run that has completed has succeeded, once; and while nothing may be lost, its handler had one workflow.

use std::collections::BTreeMap;

use proto_messages::temporal::api::history::v1::history_event::Attributes;

use super::{Case, Checker, Judgement, run_name};
use crate::definition::Loss;

/// Judges every operation; `None` if there are none.
pub(super) fn judge(case: &Case) -> Option<Judgement> {
    let held = case.surviving()?;
    let (mut seen, mut against) = (0, Vec::new());
    for (key, events) in &held.runs {
        // Starts, successes and other ends, by request id.
        let mut told: BTreeMap<&str, [u32; 3]> = BTreeMap::new();
        let mut has_completed = false;
        for attributes in events.iter().filter_map(|event| event.attributes.as_ref()) {
            let (request_id, counted) = match attributes {
                Attributes::NexusOperationScheduledEventAttributes(a) => (&a.request_id, None),
                Attributes::NexusOperationStartedEventAttributes(a) => (&a.request_id, Some(0)),
                Attributes::NexusOperationCompletedEventAttributes(a) => (&a.request_id, Some(1)),
                Attributes::NexusOperationFailedEventAttributes(a) => (&a.request_id, Some(2)),
                other => {
                    has_completed |= matches!(
                        other,
                        Attributes::WorkflowExecutionCompletedEventAttributes(_)
                    );
                    continue;
                }
            };
            let counts = told.entry(request_id).or_default();
            counted.into_iter().for_each(|at: usize| counts[at] += 1);
        }
        seen += told.len();
        for (request_id, [starts, successes, failures]) in told {
            let handler = format!("handler-{request_id}");
            let handlers = held.runs.keys().filter(|(id, _)| *id == handler).count();
            // Of two workflows that both sides of a forced failover started, one is terminated, and may have told so.
            let is_whole = case.loss == Loss::None;
            let is_ended_once =
                successes + failures == 1 || (successes + failures == 0 && !has_completed);
            if 1 < starts
                || !is_ended_once
                || (is_whole && (0 < failures || handlers != starts as usize))
            {
                against.push(format!(
                    "{}: operation {request_id} has {starts} starts, {successes} results, {failures} failures and {handlers} workflows",
                    run_name(key)
                ));
            }
        }
    }
    (0 < seen).then(|| {
        Judgement::of(
            Checker::NexusOperations,
            "each Nexus operation completes exactly once",
            against,
            format!("{seen} operations"),
            "operations did not complete exactly once",
        )
    })
}
