//! Classifies MySQL's errors. An error that is not listed here leaves a write's outcome unknown.

use schema_store::{CommitError, StoreError};
use sqlx::mysql::MySqlDatabaseError;

/// What an error means for the caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// The key exists.
    Duplicate,
    /// The transaction was rolled back, and will probably succeed if it is repeated.
    Deadlock,
    /// The statement or its data is at fault.
    Rejected,
    /// A table cannot grow.
    Full,
    /// Nothing was committed, and the connection still works.
    Transient,
    /// Nothing was committed, and the server is no longer the primary.
    ReadOnly,
    /// A stored value cannot be decoded.
    Corrupt,
    /// The connection is lost or suspect. A commit that was sent may have happened.
    InDoubt,
}

impl Failure {
    pub(super) fn of(error: &sqlx::Error) -> Self {
        let Some(reported) = reported(error) else {
            return match error {
                sqlx::Error::Encode(_) | sqlx::Error::InvalidArgument(_) => Self::Rejected,
                sqlx::Error::ColumnDecode { .. } | sqlx::Error::Decode(_) => Self::Corrupt,
                _ => Self::InDoubt,
            };
        };
        let class = reported.code().and_then(|state| state.get(..2));
        match (reported.number(), class) {
            (1062, _) => Self::Duplicate,
            (1213, _) => Self::Deadlock,
            (1114, _) => Self::Full,
            (1290 | 1792 | 1836, _) => Self::ReadOnly,
            // Sort memory, syntax and nesting depth; cardinality, data and constraints.
            (1038 | 1064 | 1436, _) | (_, Some("21" | "22" | "23")) => Self::Rejected,
            // Lock and query timeouts; missing privileges, quotas and tables, as during a restore.
            (1205 | 3024, _) | (_, Some("42")) => Self::Transient,
            _ => Self::InDoubt,
        }
    }
}

/// The error that the server sent, if it sent one.
pub(super) fn reported(error: &sqlx::Error) -> Option<&MySqlDatabaseError> {
    error.as_database_error()?.try_downcast_ref()
}

/// Maps the error of a statement that does not commit.
pub(super) fn fail(error: sqlx::Error) -> StoreError {
    let text = error.to_string();
    match Failure::of(&error) {
        Failure::Duplicate => StoreError::Conflict(text),
        Failure::Rejected => StoreError::Invalid(text),
        Failure::Corrupt => StoreError::Corrupt(text),
        _ => StoreError::Unavailable(text),
    }
}

/// Maps the error of statements that commit.
pub(super) fn fail_write(error: sqlx::Error) -> StoreError {
    match Failure::of(&error) {
        Failure::InDoubt => StoreError::Unknown(error.to_string()),
        _ => fail(error),
    }
}

/// Maps the error of the statements that commit a batch.
pub(super) fn fail_commit(error: sqlx::Error) -> CommitError {
    let text = error.to_string();
    match Failure::of(&error) {
        Failure::InDoubt | Failure::Corrupt => CommitError::Unknown(text),
        Failure::Duplicate | Failure::Rejected => CommitError::Refused(text),
        Failure::Full => CommitError::Full(text),
        Failure::Deadlock | Failure::Transient | Failure::ReadOnly => {
            CommitError::Unavailable(text)
        }
    }
}
