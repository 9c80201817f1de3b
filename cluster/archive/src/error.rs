//! The errors of an archive.

use http::StatusCode;
use schema_http::FailureKind;

/// The variants differ in what the caller does next.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The request, the URI or the configuration has to be corrected.
    #[error("{0}")]
    Invalid(String),
    /// The storage cannot be reached or refused the call. An operator may have to repair it.
    #[error("{0}")]
    Unavailable(String),
    /// The bucket forbids the call. Either a permission is missing, or a policy protects the
    /// existing object; S3 reports both in the same way.
    #[error("{0}")]
    Forbidden(String),
    /// The storage reported a transient failure. Retry after a backoff.
    #[error("{0}")]
    Busy(String),
    /// The object with this key is in a storage class that cannot be read directly.
    #[error("the object {0:?} is in cold storage; restore it to read it")]
    Cold(String),
    /// The archived data is missing, cut off or unreadable, and has to be written again.
    #[error("the archive is incomplete or damaged: {0}")]
    Damaged(String),
}

pub(crate) type Result<T> = std::result::Result<T, ArchiveError>;

impl ArchiveError {
    pub(crate) fn invalid(cause: impl ToString) -> Self {
        Self::Invalid(cause.to_string())
    }

    pub(crate) fn unavailable(cause: impl ToString) -> Self {
        Self::Unavailable(cause.to_string())
    }

    /// An object store's failure. None is final, because a run waits until it is archived.
    pub(crate) fn of_status(status: StatusCode, cause: String) -> Self {
        match FailureKind::of(status) {
            FailureKind::Transient => Self::Busy(cause),
            _ if status == StatusCode::FORBIDDEN => Self::Forbidden(cause),
            FailureKind::Configuration | FailureKind::Permanent => Self::Unavailable(cause),
        }
    }

    pub(crate) fn is_transient(&self) -> bool {
        matches!(self, Self::Busy(_))
    }

    pub(crate) fn damaged(cause: impl ToString) -> Self {
        Self::Damaged(cause.to_string())
    }

    pub(crate) fn page_token() -> Self {
        Self::invalid("Invalid NextPageToken.")
    }
}
