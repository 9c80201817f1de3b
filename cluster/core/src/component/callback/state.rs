//! The state of a completion callback.

use proto_ids::Timestamp;
use proto_messages::temporal::api::{common::v1::Callback, enums::v1::CallbackState};

use crate::component::items::items;

/// A completion callback.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CallbackInfo {
    /// Its id within the run.
    pub id: String,
    /// The request id of the start or update that attached it; empty for one that the run began with.
    pub request_id: String,
    /// The update whose outcome it tells; empty when it tells the end of the run.
    pub update_id: String,
    /// Where it leads.
    pub callback: Callback,
    /// When it was attached.
    pub registered: Timestamp,
    /// Standby, scheduled, failed or succeeded. It stays scheduled between two attempts.
    pub state: CallbackState,
    /// A reset ended the run: it is not invoked when the reset was one of this very run, which goes on as another one.
    pub ended_by_reset: bool,
    /// Attempts so far.
    pub attempt: i32,
    /// When the last attempt ended; zero when there was none.
    pub last_attempt: Timestamp,
    /// Why the last attempt failed; empty when it did not.
    pub last_failure: String,
    /// When the next attempt is due; zero until the run has ended.
    pub next_attempt: Timestamp,
}

items! {
    /// Completion callbacks, by their ids.
    Callbacks: String => CallbackInfo, by |callback| callback.id.clone()
}
