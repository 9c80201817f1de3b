//! Completion callbacks: tells the target that the run, or an update, has ended, as the end of a Nexus operation, and tells the run how that
//! went. The task is done when the run knows, so a callback is repeated after a crash, and never forgotten.

mod completion;
mod failure;
mod refusal;
mod targets;

use std::time::Duration;

use cluster_core::{
    BranchToken, MutableState,
    component::{callback::Invoked, update::UpdateStage},
};
use cluster_rpc::web::WebClient;
use cluster_runtime::{Settings, network::SharedNetwork};
use cluster_shard::{Outcome, QueuedTask, Shard};
use proto_ids::{EventId, Timestamp};
use proto_messages::temporal::api::common::v1::callback::{Nexus, Variant};

use self::targets::Targets;
use super::{
    ExecutorDeps,
    outcome::{LATER, after_call, after_read, after_update},
    transfer::namespace_name,
};
use crate::{
    change, events,
    settings::{CALLBACK_RETRY_FIRST, CALLBACK_RETRY_MAX, CALLBACK_TIMEOUT},
};

/// Characters of a failure's text that are kept.
const TEXT_MAX: usize = 1_000;

/// Shared by the callbacks of a host. Cheap to clone.
#[derive(Clone)]
pub struct Callbacks {
    web: WebClient,
    settings: Settings,
    targets: Targets,
}

impl Callbacks {
    /// None was invoked yet.
    pub fn new(network: SharedNetwork, settings: Settings) -> Self {
        Self {
            web: WebClient::new(network),
            settings,
            targets: Targets::default(),
        }
    }
}

/// A callback that is due, and what it tells of its run.
struct Call {
    nexus: Nexus,
    /// Set when it came with a start that attached itself.
    request_id: String,
    started: Timestamp,
    branch: BranchToken,
    /// How far its update has come, if it belongs to one.
    update: Option<UpdateStage>,
    /// The event that tells the end, or the start of the workflow task that refused the update.
    closed_by: EventId,
    closed_by_batch: EventId,
}

/// Executes the task.
pub async fn invoke(
    deps: &ExecutorDeps,
    shard: &Shard,
    task: &QueuedTask,
    id: &str,
    attempt: i32,
) -> Outcome {
    let run = &task.run;
    let look = |ms: &MutableState| {
        (ms.is_pending(&task.task.kind) && !ms.execution_info.zombie).then(|| call(ms, id))
    };
    let call = match shard.read(run, look).await {
        Ok(Some(Some(call))) => call,
        Ok(Some(None)) => {
            return Outcome::PermanentFailure("no callback that is known here".into());
        }
        Ok(None) => return Outcome::Done,
        Err(error) => return after_read(error),
    };
    let namespace = match namespace_name(deps, run, run.namespace_id.as_str()).await {
        Ok(Some(namespace)) => namespace,
        Ok(None) => return Outcome::Done,
        Err(outcome) => return outcome,
    };
    let closed = events::one(
        shard,
        run,
        &call.branch,
        call.closed_by_batch,
        call.closed_by,
    )
    .await;
    let closed = match closed {
        Ok(event) => event,
        Err(status) => return after_call(&status, run),
    };
    let callbacks = &deps.callbacks;
    let turn = match callbacks.targets.enter(&namespace, &call.nexus.url) {
        Ok(turn) => turn,
        Err(wait) => return Outcome::Retry(wait.max(LATER)),
    };
    let settings = &callbacks.settings;
    let within = settings.get_for_namespace(&CALLBACK_TIMEOUT, &namespace);
    let told = match completion::request(run, &namespace, &call, closed) {
        Ok(request) => tokio::time::timeout(within, callbacks.web.call(request)).await,
        Err(error) => Ok(Err(error)),
    };
    let refused = match told {
        Ok(Ok(response)) => refusal::of(&response),
        Ok(Err(error)) => Some(refusal::Refusal::passing(error.to_string())),
        Err(_) => Some(refusal::Refusal::passing(format!(
            "no answer within {within:?}"
        ))),
    };
    turn.end(refused.as_ref().is_none_or(|refused| refused.is_final));
    let ended = match refused {
        None => Invoked::Taken,
        Some(refused) => {
            tracing::info!(%run, callback = id, attempt, text = refused.text, refused.is_final,
                "a completion callback was not taken");
            Invoked::Failed {
                text: refused.text.chars().take(TEXT_MAX).collect(),
                again: (!refused.is_final).then(|| pause(settings, attempt)),
            }
        }
    };
    let update = change::update(shard, run, |ms, ctx| {
        let transition = ms.callback_invoked(id, attempt, ended, ctx);
        Ok((transition.unwrap_or_default(), ()))
    });
    match update.await {
        Ok(_) => Outcome::Done,
        Err(error) => after_update(error),
    }
}

/// `None` for a callback that is no call over HTTP; none is accepted.
fn call(ms: &MutableState, id: &str) -> Option<Call> {
    let callback = ms.callbacks.get(id)?;
    let Some(Variant::Nexus(nexus)) = &callback.callback.variant else {
        return None;
    };
    let update = (!callback.update_id.is_empty()).then(|| ms.update_stage(&callback.update_id));
    let info = &ms.execution_info;
    let last = info.last_completed_started_event_id;
    let (closed_by, closed_by_batch) = match update {
        Some(UpdateStage::Completed {
            event_id,
            batch_first_event_id,
        }) => (event_id, batch_first_event_id),
        _ if ms.is_running() => (last, last),
        _ => (info.close_event_id, info.close_batch_first_event_id),
    };
    Some(Call {
        nexus: nexus.clone(),
        request_id: callback.request_id.clone(),
        started: ms.start.start_time,
        branch: ms.versions.current().branch.clone(),
        update,
        closed_by,
        closed_by_batch,
    })
}

/// The pause after a failed attempt, counted from 0.
fn pause(settings: &Settings, attempt: i32) -> Duration {
    let first = settings.get(&CALLBACK_RETRY_FIRST);
    let doubled = 1_u32
        .checked_shl(attempt.unsigned_abs())
        .unwrap_or(u32::MAX);
    let most = settings.get(&CALLBACK_RETRY_MAX);
    first.saturating_mul(doubled).min(most)
}
