//! Describes a run from its archived events, since an archive holds no mutable state.

use std::collections::HashMap;

use proto_messages::{
    Wire, attributes,
    temporal::api::{
        common::v1::{Payload, WorkflowExecution},
        history::v1::{HistoryEvent, history_event::Attributes},
        workflow::v1::{WorkflowExecutionConfig, WorkflowExecutionInfo},
        workflowservice::v1::DescribeWorkflowExecutionResponse,
    },
    time,
};

use super::reader::{ArchivedHistory, close_status};
use crate::error::Result;

impl ArchivedHistory<'_> {
    /// Reads the whole history. Search attributes keep the names under which they are stored.
    pub async fn describe(&self) -> Result<DescribeWorkflowExecutionResponse> {
        let (mut info, mut config) = (
            WorkflowExecutionInfo::default(),
            WorkflowExecutionConfig::default(),
        );
        info.execution = Some(WorkflowExecution {
            workflow_id: self.run.workflow_id.to_string(),
            run_id: self.run.run_id.to_string(),
        });
        let close = self
            .scan(|_, events| {
                events
                    .iter()
                    .for_each(|event| apply(event, &mut info, &mut config))
            })
            .await?;
        info.set_status(close_status(&close).unwrap_or_default());
        info.close_time = close.event_time;
        info.history_length = close.event_id;
        let [from, until] = [info.execution_time, info.close_time]
            .map(|at| time::from_proto(&at.unwrap_or_default()));
        info.execution_duration = Some(time::duration_to_proto(until.since(from)));
        Ok(DescribeWorkflowExecutionResponse {
            execution_config: Some(config),
            workflow_execution_info: Some(info),
            ..Default::default()
        })
    }
}

fn apply(
    event: &HistoryEvent,
    info: &mut WorkflowExecutionInfo,
    config: &mut WorkflowExecutionConfig,
) {
    info.history_size_bytes += event.wire_len() as i64;
    match &event.attributes {
        Some(Attributes::WorkflowExecutionStartedEventAttributes(start)) => {
            let backoff = time::duration_from_proto(start.first_workflow_task_backoff.as_ref());
            info.r#type = start.workflow_type.clone();
            info.start_time = event.event_time;
            info.execution_time = event
                .event_time
                .map(|at| time::to_proto(time::from_proto(&at).plus(backoff)));
            info.task_queue = start.task_queue.clone().unwrap_or_default().name;
            info.parent_namespace_id = start.parent_workflow_namespace_id.clone();
            info.parent_execution = start.parent_workflow_execution.clone();
            info.root_execution = start
                .root_workflow_execution
                .clone()
                .or(info.execution.clone());
            info.first_run_id = start.first_execution_run_id.clone();
            info.priority = start.priority.clone();
            info.memo = Some(start.memo.clone().unwrap_or_default());
            info.search_attributes = Some(start.search_attributes.clone().unwrap_or_default());
            config.task_queue = start.task_queue.clone();
            config.workflow_execution_timeout = start.workflow_execution_timeout;
            config.workflow_run_timeout = start.workflow_run_timeout;
            config.default_workflow_task_timeout = start.workflow_task_timeout;
            config.user_metadata = event.user_metadata.clone();
        }
        Some(Attributes::UpsertWorkflowSearchAttributesEventAttributes(change)) => {
            if let Some((stored, new)) = info
                .search_attributes
                .as_mut()
                .zip(change.search_attributes.as_ref())
            {
                attributes::prepare_upsert(&mut stored.indexed_fields, &new.indexed_fields);
                upsert(&mut stored.indexed_fields, &new.indexed_fields);
            }
        }
        Some(Attributes::WorkflowPropertiesModifiedEventAttributes(change)) => {
            if let Some((stored, new)) = info.memo.as_mut().zip(change.upserted_memo.as_ref()) {
                upsert(&mut stored.fields, &new.fields);
            }
        }
        _ => {}
    }
}

/// A null or an empty list removes the field.
fn upsert(stored: &mut HashMap<String, Payload>, changes: &HashMap<String, Payload>) {
    for (name, payload) in changes {
        match &payload.data[..] {
            b"" | b"null" | b"[]" => stored.remove(name),
            _ => stored.insert(name.clone(), payload.clone()),
        };
    }
}
