//! Calls that have failed and are repeated, here and as clusters tell one another.

use std::{collections::BTreeSet, time::Duration};

use prost::Message;
use proto_ids::EventId;
use proto_messages::temporal::api::failure::v1::{Failure, failure::FailureInfo};

use super::{Attempts, OperationAttempts, record::item_key};
use crate::{MutableState, decision::Decision, item::ItemKey, task::NexusCall};

/// Bytes of a failure that is kept in state.
const FAILURE_MAX: usize = 4 << 10;

impl MutableState {
    /// Of the pending operations, those with calls that have failed.
    pub fn operation_attempts(&self) -> Vec<OperationAttempts> {
        let all = self
            .nexus_operations
            .values()
            .map(|operation| OperationAttempts {
                scheduled_event_id: operation.scheduled_event_id,
                request_id: operation.request_id.clone(),
                start: operation.start.clone(),
                cancel: operation
                    .cancellation
                    .as_ref()
                    .map(|c| c.attempts.clone())
                    .unwrap_or_default(),
            });
        all.filter(|told| told.start.failures > 0 || told.cancel.failures > 0)
            .collect()
    }

    /// Takes over what another cluster has counted further. Returns what changed.
    pub(crate) fn take_attempts(&mut self, told: Vec<OperationAttempts>) -> BTreeSet<ItemKey> {
        let mut changed = BTreeSet::new();
        for told in told {
            let operation = self.nexus_operations.0.get_mut(&told.scheduled_event_id);
            let Some(operation) =
                operation.filter(|o| told.request_id.is_empty() || o.request_id == told.request_id)
            else {
                continue;
            };
            for (call, theirs) in [
                (NexusCall::Start, told.start),
                (NexusCall::Cancel, told.cancel),
            ] {
                if let Some(own) = operation
                    .attempts_mut(call)
                    .filter(|own| own.failures < theirs.failures)
                {
                    *own = Attempts {
                        round: own.round,
                        last_failure: theirs.last_failure.map(brief),
                        ..theirs
                    };
                    changed.insert(item_key(&told.scheduled_event_id));
                }
            }
        }
        changed
    }
}

/// Takes note of a call that has failed, and has it made again after about this pause.
pub(super) fn failed(
    decision: &mut Decision<'_>,
    id: EventId,
    call: NexusCall,
    failure: Failure,
    pause: Duration,
) {
    let (now, least) = (decision.now(), pause.mul_f64(0.8));
    let next = now.plus(least + decision.within(pause.saturating_sub(least)));
    let Some(operation) = decision.ms.nexus_operations.0.get_mut(&id) else {
        return;
    };
    if let Some(attempts) = operation.attempts_mut(call) {
        *attempts = Attempts {
            failures: attempts.failures.saturating_add(1),
            last: now,
            last_failure: Some(brief(failure)),
            next,
            round: attempts.round.wrapping_add(1),
        };
    }
    if let Some((at, task)) = operation.call_task() {
        decision.add_task(Some(at), task);
    }
    decision.touch(item_key(&id));
    decision.replicate_end();
}

/// A failure of any size as a small one: the beginning of its message, and its type if that is short.
pub(super) fn brief(mut failure: Failure) -> Failure {
    if failure.encoded_len() <= FAILURE_MAX {
        return failure;
    }
    failure
        .message
        .truncate(failure.message.floor_char_boundary(FAILURE_MAX / 2));
    let is_short = |info: &FailureInfo| info.encoded_len() <= FAILURE_MAX / 4;
    Failure {
        message: failure.message,
        failure_info: failure.failure_info.filter(is_short),
        ..Failure::default()
    }
}
