//! Deduplicates the requests that clients send to a standalone activity.
//!
//! As in Temporal, the activity keeps the id of the last applied request of each kind. A retry of
//! that request succeeds and changes nothing, even if a later request has reversed its effect or the
//! activity has ended. The marker of the last attempt keeps the ids of a closed activity.

use proto_messages::meridian::record::v1::OperatorRequestIds;

use crate::{Durability, MutableState, Reply, Transition};

/// The kind of request. A client may use one id for requests of different kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequestKind {
    Cancel,
    Terminate,
    Operator(OperatorKind),
}

/// The kinds of request that change an activity without an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperatorKind {
    Pause,
    Unpause,
    Reset,
    UpdateOptions,
}

impl OperatorKind {
    /// Returns the field for the ids of this kind.
    pub(super) fn slot(self, ids: &mut OperatorRequestIds) -> &mut String {
        match self {
            Self::Pause => &mut ids.pause,
            Self::Unpause => &mut ids.unpause,
            Self::Reset => &mut ids.reset,
            Self::UpdateOptions => &mut ids.update_options,
        }
    }
}

impl MutableState {
    /// Returns the id of the last request of this kind that the standalone activity applied.
    pub(super) fn last_request_id(&self, kind: RequestKind) -> Option<String> {
        let own = self.standalone.as_deref()?;
        let id = match kind {
            RequestKind::Cancel => return self.execution_info.cancel_request.clone(),
            RequestKind::Terminate => self.last_attempt(own).terminate_request_id,
            RequestKind::Operator(kind) => {
                kind.slot(&mut self.last_attempt(own).request_ids?).clone()
            }
        };
        (!id.is_empty()).then_some(id)
    }

    /// Returns the response to a retry, or `None` if the request is new.
    pub(super) fn deduplicate(&self, kind: RequestKind, request_id: &str) -> Option<Transition> {
        let own = self.standalone.as_deref()?;
        if self.last_request_id(kind)? != request_id {
            return None;
        }
        let reply = match kind {
            RequestKind::Operator(OperatorKind::UpdateOptions) => {
                Reply::ActivityOptions(Box::new(self.last_attempt(own).options.unwrap_or_default()))
            }
            _ => Reply::Duplicate,
        };
        Some(Transition {
            reply,
            durability: Durability::None,
            ..Transition::default()
        })
    }
}
