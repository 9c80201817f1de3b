//! The audit log: lines that are appended one after the other, and removed from the old end only.

use async_trait::async_trait;
use bytes::Bytes;

use crate::error::StoreError;

/// A line of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    /// Its number: 1 for the first, and one more for each further one.
    pub id: i64,
    /// The line, as `cluster-audit-entry` writes it.
    pub data: Bytes,
}

/// The log. Processes that append at once cannot both follow the same line.
#[async_trait]
pub trait AuditStore: Send + Sync + 'static {
    /// Appends, durably. `Conflict` unless the newest line has the number before `record.id`; in an empty log, unless that is 1.
    async fn audit_append(&self, record: AuditRecord) -> Result<(), StoreError>;

    /// The newest line.
    async fn audit_last(&self) -> Result<Option<AuditRecord>, StoreError>;

    /// Lines after the one with this number, in order.
    async fn audit_read(&self, after: i64, limit: usize) -> Result<Vec<AuditRecord>, StoreError>;

    /// Removes lines up to and including this one, but never the newest. Idempotent.
    async fn audit_trim(&self, through: i64) -> Result<(), StoreError>;
}

/// The error of an append that came second; every backend says the same.
pub fn overtaken(id: i64) -> StoreError {
    StoreError::Conflict(format!(
        "entry {id} does not follow the latest entry of the audit log"
    ))
}
