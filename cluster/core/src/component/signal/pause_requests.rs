//! Request ids of pause and unpause requests, so that a retry changes nothing even after a later
//! request reversed its effect. They come from events, so every cluster has them. They are stored
//! with the request ids of signals, but are not part of the state that clusters exchange and compare.

use proto_ids::EventId;

use crate::{MutableState, apply::Scope};

/// Starts every key. The control character keeps the keys apart from the request ids of signals.
const PREFIX: &str = "\u{1f}pause:";

/// The kind of request. A client may use one request id for a pause and for its unpause.
#[derive(Clone, Copy, Debug)]
pub enum PauseRequest {
    /// `PauseWorkflowExecution`.
    Pause,
    /// `UnpauseWorkflowExecution`.
    Unpause,
}

impl PauseRequest {
    fn key(self, request_id: &str) -> String {
        match self {
            Self::Pause => format!("{PREFIX}on:{request_id}"),
            Self::Unpause => format!("{PREFIX}off:{request_id}"),
        }
    }
}

/// Whether the key belongs to a pause or an unpause request.
pub(super) fn is_pause_key(key: &str) -> bool {
    key.starts_with(PREFIX)
}

impl MutableState {
    /// Whether the run has already applied this request.
    pub fn has_pause_request(&self, kind: PauseRequest, request_id: &str) -> bool {
        self.signal_request_ids.contains(&kind.key(request_id))
    }

    /// Stores the request id of a pause or unpause event.
    pub(crate) fn add_pause_request(
        &mut self,
        kind: PauseRequest,
        request_id: &str,
        scope: &mut Scope<'_>,
    ) {
        // An event from another cluster can have an id that the store would reject.
        let is_storable =
            (1..=scope.limits.id_length).contains(&request_id.len()) && !request_id.contains('\0');
        if is_storable && scope.limits.stores_pause_request_ids {
            self.remember_request(kind.key(request_id), EventId::default(), scope);
        }
    }
}
