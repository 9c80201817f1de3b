//! Carries the settings that a transaction changed to its entry in the audit log.

use std::sync::Arc;

use parking_lot::Mutex;

/// Filled by the transaction itself. Two reads around it would also show other callers' changes.
#[derive(Clone, Default)]
pub struct ChangeNote(Arc<Mutex<Option<String>>>);

impl ChangeNote {
    pub(super) fn set(&self, changes: Option<String>) {
        *self.0.lock() = changes;
    }

    /// Returns a namespace's description in an entry, followed by the changes if there were any.
    pub fn append_to(&self, brief: String) -> String {
        match &*self.0.lock() {
            Some(changes) => format!("{brief}; {changes}"),
            None => brief,
        }
    }
}
