//! The client's errors, and the error policy for outside services.

use http::StatusCode;
use http_body_util::LengthLimitError;

/// No complete response arrived. The server may have executed the request.
pub type WebError = Box<dyn std::error::Error + Send + Sync>;

/// Why a service failed a request, by what the caller does next. A caller refines it with the
/// service's own error codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The service is overloaded or down. Back off and retry; no request is at fault.
    Transient,
    /// Every request fails until an operator corrects a name, a credential or a permission.
    /// Reject a new configuration, but keep and retry the work of a running host.
    Configuration,
    /// This request is at fault, and a retry fails too. Other requests can succeed.
    Permanent,
}

impl FailureKind {
    /// Classifies a status that is not a success.
    pub fn of(status: StatusCode) -> Self {
        match status.as_u16() {
            408 | 429 | 500.. => Self::Transient,
            400 | 413 => Self::Permanent,
            _ => Self::Configuration,
        }
    }
}

/// Whether the response exceeded the client's size limit.
pub fn is_too_large(error: &WebError) -> bool {
    error.is::<LengthLimitError>()
}
