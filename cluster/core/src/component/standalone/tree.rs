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
