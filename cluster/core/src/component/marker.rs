//! Markers: what the workflow's worker notes for its own replay. They change the state of runs alone that no worker drives: in
//! these the server notes what it decided, in a message.

mod command;

use prost::{Message, Name};
use proto_messages::{
    schedule,
    temporal::api::{
        common::v1::Payloads,
        enums::v1::{EventType, WorkflowTaskFailedCause as Cause},
        history::v1::{HistoryEvent, MarkerRecordedEventAttributes},
    },
};

use super::Component;
use crate::{
    MutableState, Refusal,
    apply::Scope,
    command::command,
    decision::Decision,
    event::{Attributes, corrupt},
    transition::Corrupt,
};

/// The detail of a marker that holds its message.
const DETAIL: &str = "data";

pub(super) const COMPONENT: Component = Component {
    events: &[EventType::MarkerRecorded],
    apply,
    commands: &[command!(
        RecordMarker,
        RecordMarkerCommandAttributes,
        command,
        Cause::BadRecordMarkerAttributes
    )],
    ..Component::NONE
};

fn apply(
    ms: &mut MutableState,
    event: &HistoryEvent,
    attributes: &Attributes,
    scope: &mut Scope<'_>,
) -> Result<(), Corrupt> {
    let Attributes::MarkerRecordedEventAttributes(marker) = attributes else {
        return Ok(());
    };
    ms.schedule_marked(event, marker, scope)?;
    ms.batch_marked(event, marker, scope)
}

/// Writes a marker that holds a message.
pub(super) fn mark<M: Message + Name>(
    decision: &mut Decision<'_>,
    name: &str,
    message: &M,
) -> Result<(), Refusal> {
    decision.write(holding(name, message)).map(drop)
}

/// A marker that holds a message.
pub(super) fn holding<M: Message + Name>(name: &str, message: &M) -> Attributes {
    let detail = Payloads {
        payloads: vec![schedule::payload(message)],
    };
    let marker = MarkerRecordedEventAttributes {
        marker_name: name.to_owned(),
        details: [(DETAIL.to_owned(), detail)].into(),
        ..Default::default()
    };
    Attributes::MarkerRecordedEventAttributes(marker)
}

/// The message that a marker holds.
pub(super) fn detail<M: Message + Name + Default>(
    event: &HistoryEvent,
    marker: &MarkerRecordedEventAttributes,
) -> Result<M, Corrupt> {
    schedule::message(marker.details.get(DETAIL))
        .ok_or_else(|| corrupt(event, format!("its detail is no {}", M::NAME)))
}
