//! The paths of the nodes in which a Temporal Server keeps a standalone activity.

pub(super) const ROOT: &str = "";
pub(super) const ATTEMPT: &str = "LastAttempt";
/// Is there from the first heartbeat on.
pub(super) const HEARTBEAT: &str = "LastHeartbeat";
pub(super) const REQUEST: &str = "RequestData";
pub(super) const OUTCOME: &str = "Outcome";
pub(super) const VISIBILITY: &str = "Visibility";
/// Is there when it has search attributes, which go by their names.
pub(super) const SEARCH_ATTRIBUTES: &str = "Visibility$SA";

/// By how much its stamp is ahead of ours: it rises with each attempt, too, and ours begins with 1 after a delay.
pub(super) fn stamp_lead(attempt: i32, is_delayed: bool) -> i32 {
    attempt.saturating_sub(is_delayed.into())
}
