//! PollWorkflowExecutionTimeSkipping: waits for the end of a fast-forward, which may come in a later run of the chain.

use std::time::Duration;

use proto_ids::RunKey;
use proto_messages::{
    meridian::history::v1::PollWorkflowExecutionTimeSkippingRequest,
    temporal::api::{
        common::v1::TimeSkippingFastForwardInfo, enums::v1::FastForwardPollingResult as Polled,
        workflowservice::v1::PollWorkflowExecutionTimeSkippingResponse as Response,
    },
};
use tonic::Status;

use cluster_core::MutableState;

use crate::{api, engine::Engine, error};

const OTHER_ID: &str =
    "the requested fast_forward_id does not match the execution's current fast-forward";
const SET_ANEW: &str = "the fast-forward was reset";
const ENDED: &str = "the execution ended before the fast-forward completed";
const DISABLED: &str = "time skipping was disabled before the fast-forward completed";

/// How a fast-forward stands in one run.
enum Standing {
    /// It has completed, or never will.
    Over(Response),
    /// It is under way.
    Pending(TimeSkippingFastForwardInfo),
    /// It goes on in the next run.
    HandedOn(TimeSkippingFastForwardInfo, RunKey),
}

/// Serves the call; `timeout` is the caller's.
pub async fn poll(
    engine: &Engine,
    request: PollWorkflowExecutionTimeSkippingRequest,
    timeout: Option<Duration>,
) -> Result<Response, Status> {
    let public = api::required(request.request)?;
    let key = api::run_key(&request.namespace_id, public.workflow_execution.as_ref())?;
    let until = engine.long_poll_until(&key, timeout);
    let shard = engine.shard_of(&key).await?;
    let found = shard.read(&key, |ms| ms.key.clone()).await;
    let mut key = found.map_err(|e| error::status(e.into(), &key))?;
    let mut seen = None;
    loop {
        // Watched before looking, so that no change between the look and the wait is missed.
        let mut progress = shard.watch_run(&key);
        progress.mark_unchanged();
        let look = |ms: &MutableState| standing(ms, &public.fast_forward_id, seen.as_ref());
        let found = shard.read(&key, look).await;
        match found.map_err(|e| error::status(e.into(), &key))? {
            Standing::Over(response) => return Ok(response),
            Standing::HandedOn(info, next) => (seen, key) = (Some(info), next),
            Standing::Pending(info) => {
                if !api::long_poll::changes_before(until, &mut progress).await? {
                    return Ok(response(Polled::PollTimeout, "", Some(info)));
                }
                seen = Some(info);
            }
        }
    }
}

/// `seen` is the fast-forward as the same call has found it before.
fn standing(ms: &MutableState, id: &str, seen: Option<&TimeSkippingFastForwardInfo>) -> Standing {
    let failed = |reason, info| Standing::Over(response(Polled::FastForwardFailed, reason, info));
    let info = match ms.time_skipping.fast_forward() {
        Some(info) if info.fast_forward_id == id => info,
        other => return failed(OTHER_ID, other),
    };
    let next = &ms.execution_info.new_run_id;
    if seen.is_some_and(|seen| seen.target_time != info.target_time) {
        failed(SET_ANEW, Some(info))
    } else if info.has_completed {
        Standing::Over(response(Polled::FastForwardCompleted, "", Some(info)))
    } else if !ms.is_running() && next.is_empty() {
        failed(ENDED, Some(info))
    } else if !ms.time_skipping.is_enabled() {
        failed(DISABLED, Some(info))
    } else if ms.is_running() {
        Standing::Pending(info)
    } else {
        let next = RunKey {
            run_id: next.clone(),
            ..ms.key.clone()
        };
        Standing::HandedOn(info, next)
    }
}

fn response(result: Polled, reason: &str, info: Option<TimeSkippingFastForwardInfo>) -> Response {
    Response {
        fast_forward_polling_result: result.into(),
        failed_reason: reason.to_owned(),
        fast_forward_info: info,
    }
}
