//! Nexus endpoints. A refusal names all that is wrong with a request.

use http::Uri;
use prost::Message;
use proto_messages::temporal::api::nexus::v1::{EndpointSpec, endpoint_target::Variant};
use uuid::Uuid;

use super::{Checked, queue::RESERVED_PREFIX, refuse};
use crate::limits::{self, Limits};

/// What [`is_name`] takes, as clients are told.
const NAME_PATTERN: &str = r"^[a-zA-Z][a-zA-Z0-9\-]*[a-zA-Z0-9]$";

/// Checks what an endpoint is to be, but not that its namespace exists.
pub(crate) fn endpoint(spec: &EndpointSpec, limits: Limits<'_>) -> Checked {
    let mut faults = Vec::new();
    let most = limits.get(&limits::ENDPOINT_NAME);
    if most < spec.name.len() {
        faults.push(format!("endpoint name exceeds length limit of {most}"));
    }
    if spec.name.is_empty() {
        faults.push("endpoint name not set".to_owned());
    } else if !is_name(&spec.name) {
        faults.push(format!(
            "endpoint name must match the regex: {NAME_PATTERN:?}"
        ));
    }
    match spec.target.as_ref().and_then(|t| t.variant.as_ref()) {
        None => faults.push("empty target variant".to_owned()),
        Some(Variant::External(external)) => faults.extend(url_fault(&external.url, limits)),
        Some(Variant::Worker(worker)) => {
            if worker.namespace.is_empty() {
                faults.push("target namespace not set".to_owned());
            }
            let fault = queue_fault(&worker.task_queue, limits);
            faults.extend(fault.map(|fault| format!("invalid target task queue: {fault:?}")));
        }
    }
    let most = limits.get(&limits::ENDPOINT_DESCRIPTION);
    if most < spec.description.as_ref().map_or(0, Message::encoded_len) {
        faults.push(format!("description size exceeds limit of {most}"));
    }
    refuse_all(&faults)
}

/// Checks the id of an endpoint, and its version where the request has one.
pub(crate) fn endpoint_id(id: &str, version: Option<i64>) -> Checked {
    let mut faults = Vec::new();
    let malformed = |why: &str| format!("malformed endpoint ID: \"invalid UUID {why}\"");
    match id.len() {
        0 => faults.push("endpoint ID not set".to_owned()),
        _ if Uuid::try_parse(id).is_ok() => {}
        32 | 36 | 38 | 45 => faults.push(malformed("format")),
        length => faults.push(malformed(&format!("length: {length}"))),
    }
    if version.is_some_and(|version| version < 1) {
        faults.push("endpoint version is non-positive".to_owned());
    }
    refuse_all(&faults)
}

fn refuse_all(faults: &[String]) -> Checked {
    match faults {
        [] => Ok(()),
        _ => refuse(faults.join(", ")),
    }
}

fn is_name(name: &str) -> bool {
    let [first, middle @ .., last] = name.as_bytes() else {
        return false;
    };
    first.is_ascii_alphabetic()
        && middle
            .iter()
            .all(|c| c.is_ascii_alphanumeric() || *c == b'-')
        && last.is_ascii_alphanumeric()
}

fn queue_fault(name: &str, limits: Limits<'_>) -> Option<String> {
    if name.is_empty() {
        return Some("taskQueue is not set".to_owned());
    }
    if limits.get(&limits::ID_LENGTH) < name.len() {
        return Some("taskQueue length exceeds limit".to_owned());
    }
    name.starts_with(RESERVED_PREFIX)
        .then(|| format!("task queue name cannot start with reserved prefix {RESERVED_PREFIX}"))
}

fn url_fault(url: &str, limits: Limits<'_>) -> Option<String> {
    let most = limits.get(&limits::ENDPOINT_URL);
    if url.is_empty() {
        return Some("empty target URL".to_owned());
    }
    if most < url.len() {
        return Some(format!("target URL length exceeds limit of {most}"));
    }
    let scheme = url.split_once(':').unwrap_or_default().0.to_lowercase();
    if !matches!(scheme.as_str(), "http" | "https") {
        return Some(format!(
            "invalid target URL scheme: {scheme:?}, expected http or https"
        ));
    }
    // The URL is not repeated: refusals go into the audit log.
    let error = url.parse::<Uri>().err()?;
    Some(format!("invalid target URL: {error}"))
}

#[cfg(test)]
mod tests {
    use cluster_runtime::Settings;
    use proto_messages::temporal::api::{
        common::v1::Payload,
        nexus::v1::{
            EndpointTarget,
            endpoint_target::{External, Worker},
        },
    };

    use super::*;

    fn refusal(name: &str, variant: Option<Variant>, description_bytes: usize) -> String {
        let description = Payload {
            data: vec![0; description_bytes].into(),
            ..Default::default()
        };
        let spec = EndpointSpec {
            name: name.into(),
            description: Some(description),
            target: Some(EndpointTarget { variant }),
        };
        let checked = endpoint(&spec, Limits::new(&Settings::new(), ""));
        checked.map_or_else(|status| status.message().to_owned(), |()| String::new())
    }

    #[test]
    fn all_that_is_wrong_with_an_endpoint_is_named() {
        let url = |url: &str| Some(Variant::External(External { url: url.into() }));
        let worker = |namespace: &str, queue: &str| {
            Some(Variant::Worker(Worker {
                namespace: namespace.into(),
                task_queue: queue.into(),
            }))
        };
        let long_url = |bytes: usize| url(&format!("http://a/{}", "x".repeat(bytes - 9)));
        assert_eq!(refusal(&"a".repeat(200), long_url(4_096), 19_996), "");
        assert_eq!(
            refusal(&"a".repeat(201), long_url(4_097), 19_997),
            "endpoint name exceeds length limit of 200, target URL length exceeds limit of 4096, \
             description size exceeds limit of 20000"
        );
        assert_eq!(refusal("a-1", worker("orders", "q"), 0), "");
        for name in ["a", "1a", "a-", "a_b", "aäb"] {
            assert_eq!(
                refusal(name, worker("orders", "q"), 0),
                r#"endpoint name must match the regex: "^[a-zA-Z][a-zA-Z0-9\\-]*[a-zA-Z0-9]$""#
            );
        }
        for (target, told) in [
            (None, "empty target variant"),
            (url(""), "empty target URL"),
            (url("ftp://a"), "invalid target URL scheme: \"ftp\""),
            (url("http://a b"), "invalid target URL: "),
            (
                worker("", ""),
                "target namespace not set, invalid target task queue: \"taskQueue is",
            ),
            (
                worker("orders", "/_sys/q"),
                "invalid target task queue: \"task queue name cannot",
            ),
        ] {
            let refused = refusal("pay", target, 0);
            assert!(refused.starts_with(told), "{refused}");
        }
    }
}
