//! The limits of a priority.

use proto_messages::temporal::api::common::v1::Priority;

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
