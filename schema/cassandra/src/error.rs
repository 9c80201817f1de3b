//! Maps the driver's errors to what the caller does next.

use schema_store::StoreError;
use scylla::errors::{
    ConnectionError, ConnectionPoolError, ConnectionSetupRequestErrorKind as SetupError, DbError,
    ExecutionError, MetadataError, NewSessionError, PrepareError, RequestAttemptError,
};

/// [`of_repeatable`] or [`of_conditional`].
pub(crate) type Classify = fn(ExecutionError) -> StoreError;

/// For a request that is safe to repeat.
pub(crate) fn of_repeatable(error: ExecutionError) -> StoreError {
    let attempt = match &error {
        ExecutionError::BadQuery(_) => return StoreError::Invalid(error.to_string()),
        ExecutionError::LastAttemptError(attempt)
        | ExecutionError::PrepareError(PrepareError::AllAttemptsFailed {
            first_attempt: attempt,
        }) => attempt,
        _ => return StoreError::Unavailable(error.to_string()),
    };
    match attempt {
        // Cassandra also reports a missing table as invalid. That can end: a node may be behind in
        // its schema, or an operator may be restoring the table.
        RequestAttemptError::DbError(DbError::Invalid, text) if is_missing_table(text) => {
            StoreError::Unavailable(text.clone())
        }
        RequestAttemptError::DbError(
            DbError::Invalid | DbError::SyntaxError | DbError::ConfigError | DbError::Unauthorized,
            text,
        ) => StoreError::Invalid(text.clone()),
        _ => StoreError::Unavailable(error.to_string()),
    }
}

/// For a conditional write. Once it was sent, even "not enough replicas" leaves the outcome
/// unknown, because Cassandra can report that after the replicas have accepted the write.
pub(crate) fn of_conditional(error: ExecutionError) -> StoreError {
    let is_unsent = matches!(
        error,
        ExecutionError::EmptyPlan
            | ExecutionError::ConnectionPoolError(_)
            | ExecutionError::PrepareError(_)
    );
    match of_repeatable(error) {
        StoreError::Unavailable(text) if !is_unsent => StoreError::Unknown(text),
        other => other,
    }
}

/// For the first connection. A rejected login or certificate does not end by waiting.
pub(crate) fn of_connect(hosts: &str, error: &NewSessionError) -> StoreError {
    let unreachable = |cause: &dyn std::fmt::Display| {
        let text = format!("cannot connect to Cassandra at {hosts}: {cause}");
        StoreError::Unavailable(format!("{text}; check hosts, port and tls"))
    };
    let NewSessionError::MetadataError(MetadataError::ConnectionPoolError(
        ConnectionPoolError::Broken {
            last_connection_error: cause,
        },
    )) = error
    else {
        return unreachable(error);
    };
    let problem = match cause {
        ConnectionError::ConnectionSetupRequestError(setup) => match &setup.error {
            SetupError::MissingAuthentication => {
                "it requires a login; set user and password".into()
            }
            SetupError::DbError(DbError::AuthenticationError, text) => {
                format!("{text}; check user and password")
            }
            SetupError::BrokenConnection(_) => {
                return unreachable(
                    &"the node closed the connection; it may need TLS or a client certificate",
                );
            }
            _ => return unreachable(cause),
        },
        ConnectionError::IoError(io) if io.get_ref().is_some_and(|e| e.is::<rustls::Error>()) => {
            format!("{io}; check tls.caFile and tls.serverName")
        }
        _ => return unreachable(cause),
    };
    StoreError::Invalid(format!("cannot log in to Cassandra at {hosts}: {problem}"))
}

/// For a response that does not have the expected columns.
pub(crate) fn of_response(error: impl std::fmt::Display) -> StoreError {
    StoreError::Corrupt(format!("unexpected response from Cassandra: {error}"))
}

fn is_missing_table(text: &str) -> bool {
    text.contains("does not exist") || text.contains("unconfigured table")
}
