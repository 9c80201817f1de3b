//! Reads the fields in which a released protocol marks an outcome by a text that is not empty.
//!
//! Decisions call these methods, so that the convention is known in one place.

use crate::meridian::replication::v1::{Completeness, SwitchoverResult};

impl Completeness {
    /// Why the comparison has no result. Its counts are then only lower bounds.
    pub fn failure(&self) -> Option<&str> {
        stated(&self.unknown)
    }
}

impl SwitchoverResult {
    /// Why the switchover did not happen, or would not.
    pub fn refusal(&self) -> Option<&str> {
        stated(&self.reason)
    }
}

/// Decodes a string field that is empty when it does not apply.
pub fn stated(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}
