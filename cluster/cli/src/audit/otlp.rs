//! Entries as OpenTelemetry log records, in the JSON form of OTLP. What concerns a namespace has the event name and the
//! attributes of Temporal Server 1.32 (`namespace_lifecycle`), which has none for the rest.

use anyhow::Context;
use cluster_audit_entry::Entry;
use serde_json::{Value, json};

/// A `LogsData` with the one record of a line. The line itself is the attribute `details`, so the chain can still be checked.
pub(super) fn logs(line: &str) -> anyhow::Result<Value> {
    let entry = Entry::parse(line).context("cannot parse an audit entry")?;
    let at: jiff::Timestamp = entry
        .at
        .parse()
        .context("cannot parse the time of an audit entry")?;
    let phase = match entry.ends {
        0 => &entry.what,
        _ => "ended",
    };
    let event_name = match entry.namespace.is_empty() {
        true => "meridian.audit",
        false => "namespace_lifecycle",
    };
    let record = json!({
        "timeUnixNano": at.as_nanosecond().to_string(),
        "eventName": event_name,
        "attributes": attributes(&[
            ("phase", phase),
            ("namespace", &entry.namespace),
            ("user.name", &entry.who),
            ("details", line),
        ]),
    });
    let resource = attributes(&[("service.name", "meridian"), ("cluster", &entry.cluster)]);
    Ok(json!({ "resourceLogs": [{
        "resource": { "attributes": resource },
        "scopeLogs": [{ "scope": { "name": "meridian.audit" }, "logRecords": [record] }],
    }] }))
}

fn attributes(all: &[(&str, &str)]) -> Value {
    let set = all.iter().filter(|(_, value)| !value.is_empty());
    set.map(|(key, value)| json!({ "key": key, "value": { "stringValue": value } }))
        .collect()
}
