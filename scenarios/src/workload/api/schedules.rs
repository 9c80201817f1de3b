//! Schedules that one side of a partition updates or deletes while the other side replaces them.
//! They never start a workflow; `workload.schedules` covers scheduled times and backfills.

use std::time::Duration;

use proto_messages::temporal::api::{
    common::v1::{Memo, WorkflowType},
    schedule::v1::{
        IntervalSpec, Schedule, ScheduleAction, ScheduleSpec, ScheduleState,
        schedule_action::Action,
    },
    workflow::v1::NewWorkflowExecutionInfo,
    workflowservice::v1::{CreateScheduleRequest, DeleteScheduleRequest, UpdateScheduleRequest},
};
use scenarios_load::client::WORKFLOW_TYPE;
use tonic::Status;

use super::{Caller, LONG, json, queue};
use crate::{
    oracle::{Setting, SettingKind},
    world::NAMESPACE,
};

/// The other clients wait this long, so that their change is later than the first client's.
const DELAY: Duration = Duration::from_millis(700);

/// The first client creates a schedule, and updates or deletes it in a later round. The other
/// clients then update it, or delete it and create a new one under its id.
pub(super) async fn replace_shared(caller: &Caller) -> Result<(), Status> {
    if caller.client == 0 {
        create(caller, &format!("replaced-{}", caller.round)).await?;
    }
    let Some(round) = caller.earlier_round() else {
        return Ok(());
    };
    let id = &format!("replaced-{round}");
    if caller.client == 0 {
        return match round % 3 {
            0 => delete(caller, id).await,
            _ => update(caller, id).await,
        };
    }
    tokio::time::sleep(DELAY).await;
    if round % 3 == 2 {
        return update(caller, id).await;
    }
    // The first client may have deleted it already.
    let _ = delete(caller, id).await;
    create(caller, id).await
}

async fn create(caller: &Caller, id: &str) -> Result<(), Status> {
    let note = caller.id("created");
    let request = CreateScheduleRequest {
        namespace: NAMESPACE.to_owned(),
        schedule_id: id.to_owned(),
        schedule: Some(schedule(id, &note)),
        memo: Some(memo(&note)),
        request_id: format!("{id}/{note}"),
        ..Default::default()
    };
    let setting = Setting::new(SettingKind::Schedule, id, &note);
    let response = caller.set(setting, rpc!(api.create_schedule), request);
    response.await.map(drop)
}

async fn update(caller: &Caller, id: &str) -> Result<(), Status> {
    let note = caller.id("updated");
    let request = UpdateScheduleRequest {
        namespace: NAMESPACE.to_owned(),
        schedule_id: id.to_owned(),
        schedule: Some(schedule(id, &note)),
        memo: Some(memo(&note)),
        request_id: format!("{id}/{note}"),
        ..Default::default()
    };
    let setting = Setting::new(SettingKind::Schedule, id, &note);
    let response = caller.set(setting, rpc!(api.update_schedule), request);
    response.await.map(drop)
}

async fn delete(caller: &Caller, id: &str) -> Result<(), Status> {
    let request = DeleteScheduleRequest {
        namespace: NAMESPACE.to_owned(),
        schedule_id: id.to_owned(),
        identity: caller.id("operator"),
    };
    let setting = Setting::removed(SettingKind::Schedule, id);
    let response = caller.set(setting, rpc!(api.delete_schedule), request);
    response.await.map(drop)
}

/// Returns a paused schedule whose note identifies the request that wrote it.
fn schedule(id: &str, note: &str) -> Schedule {
    let workflow = NewWorkflowExecutionInfo {
        workflow_id: id.to_owned(),
        workflow_type: Some(WorkflowType {
            name: WORKFLOW_TYPE.to_owned(),
        }),
        task_queue: Some(queue(id)),
        ..Default::default()
    };
    Schedule {
        spec: Some(ScheduleSpec {
            interval: vec![IntervalSpec {
                interval: Some(LONG),
                phase: None,
            }],
            ..Default::default()
        }),
        action: Some(ScheduleAction {
            action: Some(Action::StartWorkflow(workflow)),
        }),
        policies: None,
        state: Some(ScheduleState {
            notes: note.to_owned(),
            paused: true,
            ..Default::default()
        }),
    }
}

fn memo(note: &str) -> Memo {
    let values = json(note).payloads.into_iter();
    Memo {
        fields: values.map(|value| ("note".to_owned(), value)).collect(),
    }
}
