//! The limits of a priority, and what a change of the run's priority means for its activities.

use proto_messages::temporal::api::common::v1::Priority;

use super::{ActivityInfo, attempt::change};
use crate::decision::Decision;

/// Bytes of a fairness key.
const FAIRNESS_KEY_MAX: usize = 64;

/// Returns Temporal's message for an invalid priority.
pub(crate) fn validate_priority(priority: Option<&Priority>) -> Result<(), &'static str> {
    let Some(priority) = priority else {
        return Ok(());
    };
    let fault = if priority.priority_key < 0 {
        "priority key can't be negative"
    } else if priority.fairness_key.len() > FAIRNESS_KEY_MAX {
        "fairness key length exceeds limit"
    } else if priority.fairness_weight < 0.0 {
        "must be greater than zero"
    } else {
        return Ok(());
    };
    Err(fault)
}

/// Dispatches the waiting activities again that inherit a changed part of the run's priority. Their
/// stamps rise, so the tasks that wait under the old priority are obsolete. A started attempt
/// keeps the slot of the old fairness key.
pub(crate) fn requeue_inheriting(decision: &mut Decision<'_>, old: &Priority, new: &Priority) {
    let has_limits = !decision.ctx.limits.limited_task_queues.is_empty();
    let is_affected = |activity: &&ActivityInfo| {
        let own = activity.priority.clone().unwrap_or_default();
        let inherits_key = own.fairness_key.is_empty() && old.fairness_key != new.fairness_key;
        let inherits_change = (own.priority_key == 0 && old.priority_key != new.priority_key)
            || inherits_key
            || (own.fairness_weight == 0.0 && old.fairness_weight != new.fairness_weight);
        (inherits_change && activity.waits_for_worker())
            || (inherits_key && activity.is_started() && has_limits)
    };
    let affected = decision.ms.activities.values().filter(is_affected);
    for id in Vec::from_iter(affected.map(|activity| activity.scheduled_event_id)) {
        change(decision, id, |_| ());
    }
}
