//! The errors of an archive.

/// The variants differ in what the caller does next.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The request, the URI or the configuration has to be corrected.
    #[error("{0}")]
    Invalid(String),
    /// The storage failed or refused the call. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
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

    pub(crate) fn damaged(cause: impl ToString) -> Self {
        Self::Damaged(cause.to_string())
    }

    pub(crate) fn page_token() -> Self {
        Self::invalid("Invalid NextPageToken.")
    }
}
