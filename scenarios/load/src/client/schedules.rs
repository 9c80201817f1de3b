//! Schedules that start a workflow at intervals.

use std::time::Duration;

use prost_types::Timestamp;
use proto_messages::{
    temporal::api::{
        common::v1::Payloads,
        enums::v1::ScheduleOverlapPolicy,
        schedule::v1::{
            BackfillRequest, IntervalSpec, Schedule, ScheduleAction, SchedulePatch,
            SchedulePolicies, ScheduleSpec, schedule_action::Action,
        },
        workflow::v1::NewWorkflowExecutionInfo,
        workflowservice::v1::{
            CreateScheduleRequest, DeleteScheduleRequest, DescribeScheduleRequest,
            PatchScheduleRequest,
        },
    },
    time::duration_to_proto,
};
use tonic::Status;

use super::{CALL_TIMEOUT, Client, task_queue, workflow_type};
use crate::connect::timed;

/// A change of a schedule.
#[derive(Clone, Debug)]
pub enum ScheduleChange {
    /// It starts nothing any more.
    Pause,
    /// It goes on.
    Unpause,
    /// Its moments in a time that has passed, which ends with a second, are made up for.
    Backfill {
        /// The first second, since the epoch.
        first: i64,
        /// The last one.
        last: i64,
    },
}

impl Client {
    /// Creates a schedule that starts a workflow at intervals; whether others are open does not matter. The workflows are
    /// called after the schedule and the moment.
    pub async fn create_schedule(
        &self,
        id: &str,
        input: &Payloads,
        interval: Duration,
        phase: Duration,
    ) -> Result<(), Status> {
        let workflow = NewWorkflowExecutionInfo {
            workflow_id: id.to_owned(),
            workflow_type: Some(workflow_type()),
            task_queue: Some(task_queue(&self.queue)),
            input: Some(input.clone()),
            ..Default::default()
        };
        let every = IntervalSpec {
            interval: Some(duration_to_proto(interval)),
            phase: (!phase.is_zero()).then(|| duration_to_proto(phase)),
        };
        let request = CreateScheduleRequest {
            namespace: self.namespace.clone(),
            schedule_id: id.to_owned(),
            schedule: Some(Schedule {
                spec: Some(ScheduleSpec {
                    interval: vec![every],
                    ..Default::default()
                }),
                action: Some(ScheduleAction {
                    action: Some(Action::StartWorkflow(workflow)),
                }),
                policies: Some(SchedulePolicies {
                    overlap_policy: ScheduleOverlapPolicy::AllowAll as i32,
                    ..Default::default()
                }),
                state: None,
            }),
            identity: self.identity.clone(),
            request_id: format!("{id}/create"),
            ..Default::default()
        };
        let mut api = self.connections.api();
        api.create_schedule(timed(request, CALL_TIMEOUT)).await?;
        Ok(())
    }

    /// Changes a schedule. The request id makes a repeated call harmless.
    pub async fn change_schedule(
        &self,
        id: &str,
        change: &ScheduleChange,
        request_id: &str,
    ) -> Result<(), Status> {
        let mut patch = SchedulePatch::default();
        match change {
            ScheduleChange::Pause => patch.pause = request_id.to_owned(),
            ScheduleChange::Unpause => patch.unpause = request_id.to_owned(),
            ScheduleChange::Backfill { first, last } => {
                patch.backfill_request.push(BackfillRequest {
                    start_time: Some(at(*first)),
                    end_time: Some(at(*last)),
                    overlap_policy: ScheduleOverlapPolicy::AllowAll as i32,
                })
            }
        }
        let request = PatchScheduleRequest {
            namespace: self.namespace.clone(),
            schedule_id: id.to_owned(),
            patch: Some(patch),
            identity: self.identity.clone(),
            request_id: request_id.to_owned(),
        };
        let mut api = self.connections.api();
        api.patch_schedule(timed(request, CALL_TIMEOUT)).await?;
        Ok(())
    }

    /// Returns the scheduled time of the last workflow that a schedule started, in seconds since the
    /// epoch or 0 for none, and whether the schedule is paused.
    pub async fn schedule_progress(&self, id: &str) -> Result<(i64, bool), Status> {
        let request = DescribeScheduleRequest {
            namespace: self.namespace.clone(),
            schedule_id: id.to_owned(),
        };
        let mut api = self.connections.api();
        let described = api.describe_schedule(timed(request, CALL_TIMEOUT)).await?;
        let described = described.into_inner();
        let state = described.schedule.and_then(|schedule| schedule.state);
        let info = described.info.unwrap_or_default();
        let moments = info.recent_actions.iter().filter_map(|a| a.schedule_time);
        let last = moments.map(|time| time.seconds).max().unwrap_or(0);
        Ok((last, state.is_some_and(|state| state.paused)))
    }

    /// Deletes a schedule. The workflows that it started stay.
    pub async fn delete_schedule(&self, id: &str) -> Result<(), Status> {
        let request = DeleteScheduleRequest {
            namespace: self.namespace.clone(),
            schedule_id: id.to_owned(),
            identity: self.identity.clone(),
        };
        let mut api = self.connections.api();
        api.delete_schedule(timed(request, CALL_TIMEOUT)).await?;
        Ok(())
    }
}

fn at(seconds: i64) -> Timestamp {
    Timestamp { seconds, nanos: 0 }
}
