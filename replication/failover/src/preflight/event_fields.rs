//! The target's check that it has stored every field of the events that it received.

use std::{collections::BTreeMap, fmt::Display};

use namespaces::Namespace;
use proto_failover::meridian::failover::v1::{CheckResult, DroppedEventFields, Severity};
use proto_ids::Timestamp;
use proto_messages::time;

use super::finding::Finding;

/// Returns `None` if the namespace has lost no field within its retention. The warning expires,
/// because it would otherwise block strict failovers forever.
pub(super) fn check(
    records: Result<&BTreeMap<String, DroppedEventFields>, impl Display>,
    namespace: &Namespace,
    now: Timestamp,
) -> Option<CheckResult> {
    let finding = match records {
        Err(error) => Finding::unknown(error.to_string(), "Repeat the check"),
        Ok(records) => {
            let record = records.get(namespace.id.as_str())?;
            if now.since(time::from_proto(&record.drop_time?)) > namespace.retention {
                return None;
            }
            Finding::fail(
                format!(
                    "the target has dropped event fields that it does not know: {}",
                    record.fields.join(", ")
                ),
                "Upgrade Meridian, and let the runs that need these fields finish before the move",
            )
        }
    };
    Some(finding.into_result("event-fields", Severity::Warning))
}
