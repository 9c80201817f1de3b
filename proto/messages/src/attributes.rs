//! Search attributes: the names and types that every server has, the fields that namespaces give names of their own, which
//! of them clients may set, and their payloads as typed values. Filters, requests and commands all name them, so all of it
//! stands where all can read it.

use std::{collections::BTreeMap, sync::LazyLock};

use crate::temporal::api::{
    common::v1::{Payload, SearchAttributes},
    enums::v1::IndexedValueType::{self, Bool, Datetime, Double, Int, Keyword, KeywordList, Text},
};

mod aliases;
mod datetime;
mod tags;
mod value;

pub use aliases::Aliases;
pub use datetime::DatetimeValue;
pub use tags::{has_tags, prepare_upsert};
pub use value::{SearchAttributeValue, WrongType, type_named};

/// The typed values of a run's search attributes, by name.
pub type TypedSearchAttributes = BTreeMap<String, SearchAttributeValue>;

/// The search attributes that the server itself sets on every run.
pub const SYSTEM: [(&str, IndexedValueType); 16] = [
    ("WorkflowId", Keyword),
    ("RunId", Keyword),
    ("WorkflowType", Keyword),
    ("ExecutionStatus", Keyword),
    ("StartTime", Datetime),
    ("ExecutionTime", Datetime),
    ("CloseTime", Datetime),
    ("ExecutionDuration", Int),
    ("TaskQueue", Keyword),
    ("HistoryLength", Int),
    ("HistorySizeBytes", Int),
    ("StateTransitionCount", Int),
    ("ParentWorkflowId", Keyword),
    ("ParentRunId", Keyword),
    ("RootWorkflowId", Keyword),
    ("RootRunId", Keyword),
];

/// The search attributes that every server has and clients set: SDKs and tools do.
pub const PREDEFINED: [(&str, IndexedValueType); 11] = [
    ("TemporalChangeVersion", KeywordList),
    ("BinaryChecksums", KeywordList),
    ("BuildIds", KeywordList),
    ("BatcherNamespace", Keyword),
    ("BatcherUser", Keyword),
    ("TemporalScheduledStartTime", Datetime),
    ("TemporalScheduledById", Keyword),
    ("TemporalSchedulePaused", Bool),
    ("TemporalNamespaceDivision", Keyword),
    ("TemporalPauseInfo", KeywordList),
    ("TemporalReportedProblems", KeywordList),
];

/// The same, set by servers only.
pub const RESERVED: [(&str, IndexedValueType); 6] = [
    ("TemporalWorkerDeploymentVersion", Keyword),
    ("TemporalWorkflowVersioningBehavior", Keyword),
    ("TemporalWorkerDeployment", Keyword),
    ("TemporalUsedWorkerDeploymentVersions", KeywordList),
    ("TemporalExternalPayloadCount", Int),
    ("TemporalExternalPayloadSizeBytes", Int),
];

/// What filters find schedules by, unless the namespace has a custom attribute of the name. Nobody sets or is shown them.
pub const OF_SCHEDULES: [(&str, IndexedValueType); 3] = [
    ("ScheduleNextActionTime", Datetime),
    ("ScheduleRunningWorkflowCount", Int),
    ("ScheduleBufferedStartsCount", Int),
];

/// The fields that hold the custom search attributes of each namespace: as many of each type as Temporal has columns for.
pub const CUSTOM: [(&str, IndexedValueType); 28] = [
    ("Bool01", Bool),
    ("Bool02", Bool),
    ("Bool03", Bool),
    ("Datetime01", Datetime),
    ("Datetime02", Datetime),
    ("Datetime03", Datetime),
    ("Double01", Double),
    ("Double02", Double),
    ("Double03", Double),
    ("Int01", Int),
    ("Int02", Int),
    ("Int03", Int),
    ("Keyword01", Keyword),
    ("Keyword02", Keyword),
    ("Keyword03", Keyword),
    ("Keyword04", Keyword),
    ("Keyword05", Keyword),
    ("Keyword06", Keyword),
    ("Keyword07", Keyword),
    ("Keyword08", Keyword),
    ("Keyword09", Keyword),
    ("Keyword10", Keyword),
    ("KeywordList01", KeywordList),
    ("KeywordList02", KeywordList),
    ("KeywordList03", KeywordList),
    ("Text01", Text),
    ("Text02", Text),
    ("Text03", Text),
];

/// Returns every possible field for custom attributes: 99 of each type, in order. SQL stores have
/// indexes only for those in [`CUSTOM`].
pub fn fields() -> impl Iterator<Item = (&'static str, IndexedValueType)> + Clone {
    static FIELDS: LazyLock<Vec<(String, IndexedValueType)>> = LazyLock::new(|| {
        let of_type = |kind| (1..=99).map(move |number| (format!("{kind:?}{number:02}"), kind));
        [Bool, Datetime, Double, Int, Keyword, KeywordList, Text]
            .into_iter()
            .flat_map(of_type)
            .collect()
    });
    FIELDS.iter().map(|(name, kind)| (name.as_str(), *kind))
}

/// Those that every server has under one name.
pub fn known() -> impl Iterator<Item = (&'static str, IndexedValueType)> {
    SYSTEM.into_iter().chain(PREDEFINED).chain(RESERVED)
}

/// Whether servers have an attribute of this name, so that no custom one can have it.
pub fn is_known(name: &str) -> bool {
    known().any(|(known, _)| known == name)
}

/// The type of a stored attribute: one that every server has, or a field.
pub fn type_of(name: &str) -> Option<IndexedValueType> {
    let found = known().find(|(known, _)| *known == name);
    found.map(|(_, kind)| kind).or_else(|| field_type(name))
}

/// The type of a field, as in `Keyword01`. Other clusters may have more of them than [`CUSTOM`].
fn field_type(name: &str) -> Option<IndexedValueType> {
    let (kind, number) = name.split_at_checked(name.len().checked_sub(2)?)?;
    let is_number = number != "00" && number.bytes().all(|b| b.is_ascii_digit());
    type_named(kind).filter(|_| is_number)
}

/// Says why one of the attributes cannot be set, in Temporal's words. They have the names that clients use.
pub fn check(
    attributes: &SearchAttributes,
    aliases: &Aliases,
    namespace: &str,
) -> Result<(), String> {
    let is = |name: &str, list: &[(&str, IndexedValueType)]| list.iter().any(|(n, _)| *n == name);
    for (name, payload) in &attributes.indexed_fields {
        if is(name, &SYSTEM) || is(name, &RESERVED) {
            return Err(format!("{name} attribute can't be set in SearchAttributes"));
        }
        let field = if is_known(name) {
            Some(name.as_str())
        } else {
            aliases.field(name)
        };
        let Some(field) = field else {
            return Err(format!(
                "Namespace {namespace} has no mapping defined for search attribute {name}"
            ));
        };
        let Some(kind) = type_of(field) else {
            return Err(format!("search attribute {name} is not defined"));
        };
        if SearchAttributeValue::from_payload(kind, payload).is_err() {
            return Err(format!(
                "invalid value for search attribute {name} of type {kind:?}: {}",
                value::shown(payload)
            ));
        }
    }
    Ok(())
}

/// The typed values. What is no value of its attribute's type is left out: [`check`] refuses it where clients set it.
pub fn decode(attributes: &SearchAttributes) -> TypedSearchAttributes {
    let typed = |(name, payload): (&String, &Payload)| {
        // One that is not known here was set in another cluster under a name of its own. Its payload names the type.
        let named = || type_named(std::str::from_utf8(payload.metadata.get("type")?).ok()?);
        let kind = type_of(name).or_else(named)?;
        let value = SearchAttributeValue::from_payload(kind, payload).ok()??;
        Some((name.clone(), value))
    };
    attributes.indexed_fields.iter().filter_map(typed).collect()
}

/// The payloads of typed values, each of which names its type.
pub fn encode(attributes: &TypedSearchAttributes) -> SearchAttributes {
    let payload =
        |(name, value): (&String, &SearchAttributeValue)| (name.clone(), value.to_payload());
    SearchAttributes {
        indexed_fields: attributes.iter().map(payload).collect(),
    }
}
