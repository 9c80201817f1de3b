//! Limits of a run, with the texts clients compare.

use prost::Message;
use proto_messages::temporal::api::{
    enums::v1::SuggestContinueAsNewReason,
    failure::v1::{Failure, ServerFailureInfo, failure::FailureInfo},
};
use smallvec::SmallVec;

use crate::{Limits, MutableState, Refusal};

/// The identity of decisions that the server makes by itself.
pub const SERVER: &str = "history-service";

/// The largest input that the state always copies from history.
pub(crate) const COPIED_BYTES_MAX: usize = 1 << 10;

/// The identity under which a reset ends the run that it replaces.
pub const RESETTER: &str = "history-resetter";

/// The reason with which the deletion of an open run terminates it.
pub const DELETION_REASON: &str = "Delete workflow execution";

/// The reason with which a parent's close terminates a child.
pub const PARENT_CLOSE_REASON: &str = "by parent close policy";

/// Why the server terminates a run that has lost its place to another cluster's, as Temporal words it.
pub const VERSION_CONFLICT: &str = "Terminate Workflow Due To Version Conflict.";

const COUNT: &str = "Workflow history count exceeds limit.";
const SIZE: &str = "Workflow history size exceeds limit.";
const STATE_SIZE: &str = "Workflow mutable state size exceeds limit.";

/// What a pending item counts for beside its payloads; less than in Temporal, so that no run ends here that lives there.
const ITEM_BYTES: usize = 64;

impl MutableState {
    /// Refuses to grow a history that is at its limit; the caller terminates the run.
    pub(crate) fn check_room(&self, limits: &Limits) -> Result<(), Refusal> {
        let count = self.execution_info.next_event_id.get() - 1 + self.buffered.len() as i64;
        let text = if count >= limits.history_count_error {
            COUNT
        } else if self.execution_info.history_size >= limits.history_size_error {
            SIZE
        } else {
            return Ok(());
        };
        Err(Refusal::HistoryLimitExceeded(Box::new(server_failure(
            text.to_owned(),
            true,
        ))))
    }

    /// Refuses to grow a state that is over its limit; the caller terminates the run. Inputs are not counted, as Temporal has
    /// them in history alone.
    pub(crate) fn check_size(&self, limits: &Limits) -> Result<(), Refusal> {
        fn bytes<M: Message>(part: &Option<M>) -> usize {
            part.as_ref().map_or(0, M::encoded_len)
        }
        let items = self.activities.len()
            + self.timers.len()
            + self.children.len()
            + self.nexus_operations.len();
        let attempts = self.activities.values();
        let attempts = attempts.map(|a| bytes(&a.heartbeat_details) + bytes(&a.last_failure));
        let buffered = self.buffered.iter().map(Message::encoded_len);
        let size = items * ITEM_BYTES
            + attempts.chain(buffered).sum::<usize>()
            + bytes(&self.execution_info.memo);
        if size <= limits.mutable_state_size_error {
            return Ok(());
        }
        let failure = server_failure(STATE_SIZE.to_owned(), true);
        Err(Refusal::HistoryLimitExceeded(Box::new(failure)))
    }

    /// Why the worker should continue the run as new, if it should.
    pub(crate) fn suggests_continue_as_new(&self, limits: &Limits) -> SmallVec<i32, 4> {
        let mut reasons = SmallVec::new();
        if self.execution_info.history_size >= limits.history_size_suggest_continue_as_new {
            reasons.push(SuggestContinueAsNewReason::HistorySizeTooLarge.into());
        }
        if self.execution_info.next_event_id.get() > limits.history_count_suggest_continue_as_new {
            reasons.push(SuggestContinueAsNewReason::TooManyHistoryEvents.into());
        }
        let updates = self.updates.len() + self.updates_in_flight.len();
        let threshold = (limits.updates_limit as f64 * limits.updates_suggest_share).ceil();
        if 0.0 < threshold && threshold <= updates as f64 {
            reasons.push(SuggestContinueAsNewReason::TooManyUpdates.into());
        }
        reasons
    }
}

/// A failure the server itself states.
pub(crate) fn server_failure(message: String, non_retryable: bool) -> Failure {
    Failure {
        message,
        source: "Server".to_owned(),
        failure_info: Some(FailureInfo::ServerFailureInfo(ServerFailureInfo {
            non_retryable,
        })),
        ..Default::default()
    }
}
