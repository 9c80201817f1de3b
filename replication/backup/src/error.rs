//! The errors of backups and copies.

use std::time::Duration;

use cluster_archive::ArchiveError;
use cluster_rpc::status;
use namespaces::Refusal;
use schema_store::StoreError;
use tonic::Status;

/// The limit of a call to the store or to a history host.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Short enough for the cause to reach an operator before the command's own deadline.
const STORAGE_TIMEOUT: Duration = Duration::from_secs(20);

/// The variants differ in what the caller does next.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The operator has to change the request or the configuration.
    #[error("{0}")]
    Refused(String),
    /// An object is missing, truncated or altered.
    #[error("{0}")]
    Damaged(String),
    /// Retry after a backoff.
    #[error("{0}")]
    Unavailable(String),
}

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// Limits a call to the store or to a history host.
pub(crate) async fn in_time<T, E: Into<Error>>(
    call: impl Future<Output = std::result::Result<T, E>>,
) -> Result<T> {
    match tokio::time::timeout(CALL_TIMEOUT, call).await {
        Ok(result) => result.map_err(Into::into),
        Err(_) => Err(Error::Unavailable(format!(
            "the database or a history host did not respond within {CALL_TIMEOUT:?}"
        ))),
    }
}

/// Limits work on a backup's storage for which a caller waits.
pub(crate) async fn in_storage_time<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    let result = tokio::time::timeout(STORAGE_TIMEOUT, work).await;
    result.unwrap_or_else(|_| {
        Err(Error::Unavailable(format!(
            "the storage did not respond within {STORAGE_TIMEOUT:?}; check the endpoint and the credentials"
        )))
    })
}

impl From<ArchiveError> for Error {
    fn from(error: ArchiveError) -> Self {
        match error {
            ArchiveError::Invalid(_) | ArchiveError::Cold(_) => Self::Refused(error.to_string()),
            ArchiveError::Damaged(cause) => Self::Damaged(cause),
            ArchiveError::Unavailable(cause)
            | ArchiveError::Forbidden(cause)
            | ArchiveError::Busy(cause) => Self::Unavailable(cause),
        }
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        Self::Unavailable(status.message().to_owned())
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Store(error) => error.into(),
            Refusal::Contended => Self::Unavailable(refusal.to_string()),
            _ => Self::Refused(refusal.to_string()),
        }
    }
}

impl From<Error> for Status {
    fn from(error: Error) -> Self {
        match error {
            // Not UNAVAILABLE, which would say that this server is down, and which clients retry.
            Error::Refused(text) | Error::Damaged(text) | Error::Unavailable(text) => {
                status::failed_precondition(text)
            }
        }
    }
}
