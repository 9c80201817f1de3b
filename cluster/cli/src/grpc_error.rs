//! Turns a gRPC status into text for operators. The gRPC and HTTP/2 libraries report a broken
//! connection in their own terms; this module replaces them with the root cause and a next step.

use std::error::Error;

use cluster_cli_connection::Unreachable;
use proto_services::transport::without_tls_manual;
use tonic::{Code, Status};

/// Library phrases and their replacements. A phrase comes before any phrase that it contains.
const PHRASES: [(&str, &str); 8] = [
    ("transport error: transport error", "connection failed"),
    ("transport error", "connection failed"),
    ("tcp connect error", "cannot connect"),
    ("operation was canceled", "connection closed"),
    ("stream closed because of a broken pipe", "connection lost"),
    ("h2 protocol error: ", ""),
    ("http2 error", "connection interrupted"),
    ("error reading a body from connection", "connection lost"),
];

const LIST_NAMESPACES: &str = "Run `meridian namespace list` to see the namespaces";
const LIST_CLUSTERS: &str = "Run `meridian cluster list` to see the known and enabled clusters";
const DESCRIBE: &str = "Run `meridian namespace describe` to see the namespace's clusters";
const NEW_DATABASE_ID: &str = "A Temporal cluster returns this if the remote cluster's id has changed, as after a database \
     restore or move. Replication continues; see docs/runbooks/restored-database.md#temporal-peers";
const USE_GRPC_PORT: &str = "Check that the address names the gRPC port, not the HTTP port";

/// Replaces the libraries' phrases for a broken connection. A server may include them in a message
/// about its own call to another server.
pub(crate) fn reword(text: &str) -> String {
    let mut text = text.to_owned();
    for (phrase, replacement) in PHRASES {
        text = text.replace(phrase, replacement);
    }
    text
}

/// Why a call failed, without a next step.
pub(crate) fn cause(status: &Status) -> String {
    let root = std::iter::successors(status.source(), |&error| error.source()).last();
    if let Some(root) = root {
        let root = reword(&without_tls_manual(&root.to_string()));
        return format!("no response from the server ({root})");
    }
    let message = reword(status.message());
    match status.code() {
        code if message.is_empty() => format!("the server returned gRPC status {code:?}"),
        Code::Unknown => message,
        code => format!("{message} ({code:?})"),
    }
}

/// Why a call failed, and the next step where the status implies one.
pub(crate) fn describe(status: &Status) -> String {
    match next_step(status) {
        Some(step) => format!("{}. {step}", cause(status)),
        None => cause(status),
    }
}

fn next_step(status: &Status) -> Option<&'static str> {
    if Unreachable::is_transport(status) {
        return Some(
            "Check that the server is running, then retry. A requested change may already have \
             been applied",
        );
    }
    let message = status.message();
    if message.contains("call to cluster ") {
        return Some("If the active cluster is down, see docs/runbooks/forced-failover.md");
    }
    if PHRASES.iter().any(|(phrase, _)| message.contains(*phrase)) {
        return Some(
            "The server could not reach another cluster or one of its own services. Run \
             `meridian replication status --streams-only`; if the active cluster is down, see \
             docs/runbooks/forced-failover.md",
        );
    }
    if status.code() == Code::Unauthenticated {
        return Some("Check --api-key and the client certificate");
    }
    // These messages are Temporal's or the gRPC library's, so the server cannot add the step.
    let steps = [
        ("Namespace ", " is not found.", LIST_NAMESPACES),
        ("Invalid cluster name: ", "", LIST_CLUSTERS),
        ("cluster metadata not found for ", "", LIST_CLUSTERS),
        ("namespace ", " is not replicated to cluster ", DESCRIBE),
        ("Unable to persist cluster info", "<nil>", NEW_DATABASE_ID),
        ("protocol error: ", "compression flag", USE_GRPC_PORT),
    ];
    let step = steps
        .into_iter()
        .find(|(start, part, _)| message.starts_with(start) && message.contains(part));
    step.map(|(.., step)| step)
}

#[cfg(test)]
mod tests {
    use std::{io, sync::Arc};

    use super::*;
    use crate::output::explain;

    #[test]
    fn broken_connection_shows_root_cause_and_next_step() {
        let mut status = Status::unknown("transport error");
        status.set_source(Arc::new(io::Error::other("connection reset by peer")));
        let error = anyhow::Error::new(status).context("cannot list namespaces (server west:7233)");
        assert_eq!(
            explain(&error),
            "cannot list namespaces (server west:7233): no response from the server (connection \
             reset by peer). Check that the server is running, then retry. A requested change may \
             already have been applied"
        );
    }

    #[test]
    fn temporals_rejection_of_a_new_cluster_id_is_explained() {
        let status = Status::invalid_argument("Unable to persist cluster info with error: <nil>");
        assert!(describe(&status).contains("id has changed"));
    }

    #[test]
    fn forwarded_connection_failure_is_reworded() {
        for (status, expected) in [
            (Status::unknown("transport error"), "connection failed"),
            (
                Status::unavailable("transport error: transport error"),
                "connection failed (Unavailable)",
            ),
            (
                Status::cancelled("cluster west: operation was canceled"),
                "cluster west: connection closed (Cancelled)",
            ),
            (
                Status::internal("h2 protocol error: http2 error"),
                "connection interrupted (Internal)",
            ),
        ] {
            assert_eq!(cause(&status), expected);
            let text = describe(&status);
            assert!(text.contains("meridian replication status"), "{text}");
        }
    }

    #[test]
    fn common_mistakes_get_a_next_step() {
        for (message, step) in [
            ("Namespace defualt is not found.", "namespace list"),
            ("Invalid cluster name: eats.", "cluster list"),
            ("cluster metadata not found for eats", "cluster list"),
            (
                "namespace orders is not replicated to cluster eats",
                "namespace describe",
            ),
            (
                "protocol error: received message with invalid compression flag: 123",
                "gRPC port",
            ),
            (
                "call to cluster west at west:7233 failed: Connection refused",
                "forced-failover.md",
            ),
        ] {
            let text = describe(&Status::invalid_argument(message));
            assert!(text.starts_with(message) && text.contains(step), "{text}");
        }
    }

    #[test]
    fn refusal_shows_message_and_short_code() {
        let status = Status::failed_precondition("namespace orders is local");
        assert_eq!(
            describe(&status),
            "namespace orders is local (FailedPrecondition)"
        );
        assert_eq!(
            describe(&Status::unimplemented("")),
            "the server returned gRPC status Unimplemented"
        );
    }
}
