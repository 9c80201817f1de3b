//! Readable messages for calls that fail in the transport.
//!
//! tonic reports such a failure with a generic message such as "transport error" and keeps the
//! cause in the source chain, which is lost when the status is sent on. A status that a server
//! returned has no source.

use std::{error::Error, fmt, sync::Arc};

use tonic::{Code, Status, TimeoutExpired};

/// Messages of tonic and hyper that only wrap a cause.
const WRAPPERS: [&str; 5] = [
    "transport error",
    "http2 error",
    "operation was canceled",
    "connection error",
    "error reading a body from connection",
];

/// The start of rustls's message for a peer that has died. The rest is a link to its manual.
const TLS_END_OF_FILE: &str = "peer closed connection without sending TLS close_notify";

const TIMED_OUT: &str = "timed out waiting for a response";
const ADVICE: &str = "check that it is running and reachable";

/// The source of a status whose message already names the peer and the cause. Callers still
/// recognize a transport failure by the presence of a source.
#[derive(Debug)]
struct TransportFailure;

/// Rewrites the message of a transport failure to name `peer` and the root cause. The code is
/// kept. Any other status, and a status that was already rewritten, is returned unchanged.
pub fn name_peer(status: Status, peer: &str) -> Status {
    let Some(cause) = unreported_cause(&status) else {
        return status;
    };
    let message = format!("call to {peer} failed: {cause}; {ADVICE}");
    let mut named = Status::new(status.code(), message);
    named.set_source(Arc::new(TransportFailure));
    named
}

/// Turns a broken connection to `peer` into UNAVAILABLE, which callers retry. tonic reports it as
/// UNKNOWN, INTERNAL or CANCELLED, depending on how far the call had got.
///
/// Hosts of 0.3.0 pass CANCELLED on when a connection of their own closes, so that response is
/// converted too. An expired deadline keeps its code.
pub fn unavailable_if_disconnected(status: Status, peer: impl fmt::Display) -> Status {
    let is_transport = status.source().is_some();
    let status = match is_transport {
        true => name_peer(status, &peer.to_string()),
        false => status,
    };
    let message = status.message();
    let is_disconnected = match status.code() {
        Code::Unknown | Code::Internal => is_transport,
        Code::Cancelled => message.ends_with(ADVICE) && !message.contains(TIMED_OUT),
        _ => false,
    };
    match is_disconnected {
        true => Status::unavailable(message),
        false => status,
    }
}

/// Formats a status as `Code: message` for a log field or a stored reason. For a transport
/// failure, the message is the root cause.
pub fn summary(status: &Status) -> String {
    let message = unreported_cause(status).unwrap_or_else(|| status.message().to_owned());
    format!("{:?}: {message}", status.code())
}

/// Joins the messages of `error` and its sources, without generic wrappers and repetitions.
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    let mut parts: Vec<String> = Vec::new();
    for error in std::iter::successors(Some(error), |&error| error.source()) {
        let text = if error.is::<TimeoutExpired>() {
            TIMED_OUT.to_owned()
        } else if let Some(status) = error.downcast_ref::<Status>() {
            status.message().to_owned()
        } else {
            error.to_string()
        };
        let text = without_tls_manual(&text);
        let is_repeated = parts.last().is_some_and(|last| last.ends_with(&text));
        if !is_repeated && !WRAPPERS.contains(&text.as_str()) {
            parts.push(text);
        }
    }
    if parts.is_empty() {
        return "the connection closed before a response arrived".to_owned();
    }
    parts.join(": ")
}

/// Replaces rustls's description of a closed connection, which ends the `text` of an error.
pub fn without_tls_manual(text: &str) -> String {
    match text.split_once(TLS_END_OF_FILE) {
        Some((context, _)) => format!("{context}the connection closed unexpectedly"),
        None => text.to_owned(),
    }
}

fn unreported_cause(status: &Status) -> Option<String> {
    let source = status.source()?;
    (!source.is::<TransportFailure>()).then(|| root_cause(source))
}

impl fmt::Display for TransportFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the connection failed")
    }
}

impl Error for TransportFailure {}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Layer(&'static str, Option<Box<Layer>>);

    impl fmt::Display for Layer {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Layer {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            let inner: &Layer = self.1.as_deref()?;
            Some(inner)
        }
    }

    /// The status that tonic builds from an error chain, given outermost first.
    fn failure(chain: &[&'static str]) -> Status {
        let mut error: Option<Box<Layer>> = None;
        for &text in chain.iter().rev() {
            error = Some(Box::new(Layer(text, error)));
        }
        Status::from_error(error.expect("a chain"))
    }

    #[test]
    fn transport_failure_names_peer_and_root_cause() {
        let connect = "cannot connect to west:7233";
        let status = failure(&["transport error", connect, connect, "Connection refused"]);
        assert_eq!(status.message(), "transport error");
        let named = name_peer(status, "cluster west");
        assert_eq!(
            named.message(),
            "call to cluster west failed: cannot connect to west:7233: Connection refused; \
             check that it is running and reachable"
        );
        assert_eq!(named.code(), Code::Unknown);
        assert!(named.source().is_some());
    }

    #[test]
    fn generic_messages_are_dropped() {
        let stalled = failure(&["transport error", "http2 error", "keep-alive timed out"]);
        assert_eq!(summary(&stalled), "Unknown: keep-alive timed out");
        let canceled = failure(&["transport error", "operation was canceled"]);
        assert_eq!(
            summary(&canceled),
            "Unknown: the connection closed before a response arrived"
        );
    }

    #[test]
    fn only_a_broken_connection_becomes_unavailable() {
        let mut closed = Status::cancelled("operation was canceled");
        closed.set_source(Arc::new(Layer("connection closed", None)));
        let passed_on = Status::cancelled(name_peer(closed.clone(), "matching host").message());
        let expired = Status::from_error(Box::new(TimeoutExpired(())));
        for (status, expected) in [
            (closed, Code::Unavailable),
            (passed_on, Code::Unavailable),
            (failure(&["transport error", "reset"]), Code::Unavailable),
            (expired, Code::Cancelled),
            (Status::cancelled("the caller left"), Code::Cancelled),
            (Status::internal("corrupt state"), Code::Internal),
        ] {
            let converted = unavailable_if_disconnected(status, "history host");
            assert_eq!(converted.code(), expected, "{converted}");
        }
    }

    #[test]
    fn peer_is_named_only_once() {
        let named = name_peer(failure(&["transport error", "reset"]), "cluster west");
        let message = named.message().to_owned();
        assert_eq!(summary(&named), format!("Unknown: {message}"));
        assert_eq!(name_peer(named, "cluster east").message(), message);
    }

    #[test]
    fn status_returned_by_a_server_is_unchanged() {
        let status = name_peer(Status::not_found("no such run"), "cluster west");
        assert_eq!(summary(&status), "NotFound: no such run");
        assert!(status.source().is_none());
    }

    #[test]
    fn a_closed_tls_connection_has_no_link_to_a_manual() {
        let text =
            "peer closed connection without sending TLS close_notify: https://docs.rs/rustls";
        assert_eq!(
            summary(&failure(&["transport error", text, text])),
            "Unknown: the connection closed unexpectedly"
        );
    }
}
