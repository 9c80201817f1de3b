//! UpsertWorkflowSearchAttributes.

use proto_messages::temporal::api::{
    command::v1::UpsertWorkflowSearchAttributesCommandAttributes,
    enums::v1::WorkflowTaskFailedCause as Cause,
    history::v1::UpsertWorkflowSearchAttributesEventAttributes,
};

use super::apply::{is_null, merge};
use crate::{
    Refusal,
    command::{Check, CommandError, Write},
    event::Attributes,
};

const COMMAND: &str = "UpsertWorkflowSearchAttributesCommandAttributes";

pub(super) fn check<'a>(
    a: &'a UpsertWorkflowSearchAttributesCommandAttributes,
    cx: &mut Check<'a>,
) -> Result<(), CommandError> {
    let bad = |text| Err(CommandError::new(Cause::BadSearchAttributes, text));
    match &a.search_attributes {
        None => bad("SearchAttributes is not set on UpsertWorkflowSearchAttributesCommand."),
        Some(s) if s.indexed_fields.is_empty() => {
            bad("IndexedFields is not set on UpsertWorkflowSearchAttributesCommand.")
        }
        Some(given) => {
            cx.search_attributes(COMMAND, Some(given))?;
            let mut given = given.clone();
            let aliases = &cx.ctx.limits.search_attribute_aliases;
            aliases.to_fields(&mut given);
            let before = cx.properties.search_attributes.take();
            let before = before.or_else(|| cx.ms.execution_info.search_attributes.clone());
            let mut after = before.unwrap_or_default();
            merge(&mut after.indexed_fields, &given.indexed_fields);
            cx.search_attributes_size(COMMAND, &after)?;
            cx.properties.search_attributes = Some(after);
            Ok(())
        }
    }
}

pub(super) fn write(
    a: UpsertWorkflowSearchAttributesCommandAttributes,
    cx: &mut Write<'_, '_>,
) -> Result<(), Refusal> {
    // A run may hold a value under the attribute's name, from before the name was registered. To
    // remove the attribute, the event removes that value as well as the field.
    let stored = cx.decision.ms.execution_info.search_attributes.as_ref();
    let is_stored = |name: &str| stored.is_some_and(|s| s.indexed_fields.contains_key(name));
    let given = a.search_attributes.iter().flat_map(|s| &s.indexed_fields);
    let removed: Vec<_> = given
        .filter(|(name, value)| is_null(value) && is_stored(name))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    let mut search_attributes = cx.fields(a.search_attributes);
    if let Some(attributes) = &mut search_attributes {
        attributes.indexed_fields.extend(removed);
    }
    cx.write(Attributes::UpsertWorkflowSearchAttributesEventAttributes(
        UpsertWorkflowSearchAttributesEventAttributes {
            workflow_task_completed_event_id: cx.completed,
            search_attributes,
        },
    ))
    .map(|_| ())
}
