//! Local activities. A worker runs them within a workflow task and records each result as a marker,
//! here in the format of the Go SDK.

use std::collections::HashMap;

use bytes::Bytes;
use prost_types::Timestamp;
use proto_messages::temporal::api::{
    command::v1::{Command, RecordMarkerCommandAttributes, command::Attributes as Of},
    enums::v1::CommandType,
    history::v1::{HistoryEvent, history_event::Attributes as Event},
};

use super::{ACTIVITY_TYPE, command, payloads};

const MARKER_NAME: &str = "LocalActivity";

/// The local activities of a run, according to its history.
#[derive(Clone, Debug, Default)]
pub(super) struct LocalActivities {
    recorded: u32,
    task_started_at: Timestamp,
}

impl LocalActivities {
    /// Applies the next event.
    pub(super) fn take(&mut self, event: &HistoryEvent) {
        match &event.attributes {
            Some(Event::MarkerRecordedEventAttributes(a)) if a.marker_name == MARKER_NAME => {
                self.recorded += 1;
            }
            Some(Event::WorkflowTaskStartedEventAttributes(_)) => {
                self.task_started_at = event.event_time.unwrap_or_default();
            }
            _ => {}
        }
    }

    /// Returns the markers of the run's first `count` local activities, without the recorded ones.
    pub(super) fn missing_markers(&self, count: u32) -> Vec<Command> {
        (self.recorded..count).map(|n| self.marker(n + 1)).collect()
    }

    fn marker(&self, id: u32) -> Command {
        let data = format!(
            r#"{{"ActivityID":"{id}","ActivityType":"{ACTIVITY_TYPE}","ReplayTime":"{}","Attempt":1,"Backoff":0}}"#,
            self.task_started_at
        );
        let result = Bytes::from_static(b"\"done\"");
        command(
            CommandType::RecordMarker,
            Of::RecordMarkerCommandAttributes(RecordMarkerCommandAttributes {
                marker_name: MARKER_NAME.to_owned(),
                details: HashMap::from([
                    ("data".to_owned(), payloads(data.into())),
                    ("result".to_owned(), payloads(result)),
                ]),
                ..Default::default()
            }),
        )
    }
}
