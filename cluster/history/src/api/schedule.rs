//! Schedules: described, changed, and told of the ends of workflows that they started.

use std::time::Duration;

use proto_messages::{
    meridian::{
        history::v1::{
            DescribeScheduleRequest, Empty, PatchScheduleRequest,
            RecordScheduledWorkflowClosedRequest, UpdateScheduleRequest,
        },
        record::v1::ScheduleReported,
    },
    temporal::api::workflowservice::v1::DescribeScheduleResponse,
};
use tokio::time::{Instant, sleep};
use tonic::Status;

use cluster_core::{
    MutableState,
    component::schedule::{PatchSchedule, ReportActions, UpdateSchedule},
};
use cluster_rpc::status;

use crate::{
    api,
    engine::Engine,
    error::{self, HistoryError},
};

/// A description waits this long for the actions in flight, so that it shows the effect of a trigger
/// or backfill that was acknowledged before it.
const ACTION_WAIT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Serves DescribeSchedule. One that was deleted is not found, although its run is kept for a while.
pub async fn describe(
    engine: &Engine,
    request: DescribeScheduleRequest,
) -> Result<DescribeScheduleResponse, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let shard = engine.shard_of(&key).await?;
    let until = Instant::now() + ACTION_WAIT;
    loop {
        let is_late = until <= Instant::now();
        let describe = |ms: &MutableState| {
            (is_late || !ms.has_action_in_flight(engine.now()))
                .then(|| ms.describe_schedule(engine.now()))
        };
        let found = shard.read(&key, describe).await;
        match found.map_err(|e| error::status(e.into(), &key))? {
            Some(found) => return found.ok_or_else(|| error::status(HistoryError::NoRun, &key)),
            // A watch would not follow the schedule into its next run.
            None => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Serves UpdateSchedule.
pub async fn update(engine: &Engine, request: UpdateScheduleRequest) -> Result<Empty, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let public = api::required(request.request)?;
    let conflict_token = match public.conflict_token.as_ref() {
        [] => 0,
        token => {
            let token = token.try_into().map(i64::from_be_bytes);
            token.map_err(|_| status::invalid_argument("invalid conflict token"))?
        }
    };
    let update = UpdateSchedule {
        schedule: Box::new(public.schedule.unwrap_or_default()),
        conflict_token,
        identity: public.identity,
        request_id: public.request_id,
        memo: public.memo,
        search_attributes: public.search_attributes,
    };
    let changed = engine.change_once(&key, request.gateway_attempt, |ms, ctx| {
        ms.handle(update, ctx)
    });
    changed.await
}

/// Serves PatchSchedule.
pub async fn patch(engine: &Engine, request: PatchScheduleRequest) -> Result<Empty, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let public = api::required(request.request)?;
    let patch = PatchSchedule {
        patch: public.patch.unwrap_or_default(),
        identity: public.identity,
        request_id: public.request_id,
    };
    let changed = engine.change_once(&key, request.gateway_attempt, |ms, ctx| {
        ms.handle(patch, ctx)
    });
    changed.await
}

/// A workflow that a schedule started has closed.
pub async fn record_closed(
    engine: &Engine,
    request: RecordScheduledWorkflowClosedRequest,
) -> Result<Empty, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let reported = ScheduleReported {
        closed: request.closed.into_iter().collect(),
        ..Default::default()
    };
    let report = ReportActions {
        reported,
        ..Default::default()
    };
    engine.apply_request(&key, report.into()).await?;
    Ok(Empty {})
}
