//! Standalone activities: described, waited for, cancelled and terminated. They start and are deleted as runs do.

use std::time::Duration;

use bytes::Bytes;
use proto_ids::RunKey;
use proto_messages::{
    meridian::history::v1::{DescribeActivityExecutionRequest, Empty, EndActivityExecutionRequest},
    temporal::api::workflowservice::v1::DescribeActivityExecutionResponse,
};
use tonic::Status;

use cluster_core::{MutableState, component::standalone::EndActivity};
use cluster_rpc::status;

use crate::{
    api,
    engine::Engine,
    error::{self, HistoryError},
};

/// Serves DescribeActivityExecution and PollActivityExecution. One that has waited in vain gets an empty answer.
pub async fn describe(
    engine: &Engine,
    request: DescribeActivityExecutionRequest,
    timeout: Option<Duration>,
) -> Result<DescribeActivityExecutionResponse, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let wanted = api::required(request.request)?;
    let describe = |ms: &MutableState| {
        let mut told = ms.describe_activity(&wanted, engine.now())?;
        told.long_poll_token = token(ms);
        let is_early = request.waits_for_end && ms.is_running();
        Some((!is_early).then_some(told))
    };
    let (seen, limit) = (
        &wanted.long_poll_token,
        &crate::settings::ACTIVITY_LONG_POLL,
    );
    let found = long_poll(engine, &key, seen, timeout, limit, describe).await?;
    Ok(found.unwrap_or_default())
}

/// Waits until the run's [`token`] differs from `seen` and `read` returns a value. Returns `None`
/// when the poll expires. `read` returns `None` for a run of another kind, and `Some(None)` to wait.
pub(super) async fn long_poll<T: Send>(
    engine: &Engine,
    key: &RunKey,
    seen: &[u8],
    timeout: Option<Duration>,
    limit: &'static cluster_runtime::Key<Duration>,
    read: impl Fn(&MutableState) -> Option<Option<T>> + Sync,
) -> Result<Option<T>, Status> {
    check_token(seen, key)?;
    let namespace = engine.namespace(&key.namespace_id).await?;
    let until = match (engine.deps.settings).get_for_namespace(limit, namespace.name.as_str()) {
        Duration::ZERO => engine.long_poll_until(key, timeout),
        most => crate::engine::long_poll_deadline(timeout, most),
    };
    let shard = engine.shard_of(key).await?;
    let found = shard.read(key, |ms| ms.key.clone()).await;
    let run = found.map_err(|e| error::status(e.into(), key))?;
    let read = |ms: &MutableState| Some(read(ms)?.filter(|_| token(ms) != seen));
    let mut progress = shard.watch_run(&run);
    loop {
        progress.mark_unchanged();
        let found = shard.read(&run, read).await.map_err(HistoryError::from);
        let found = found.and_then(|found| found.ok_or(HistoryError::NoRun));
        if let Some(value) = found.map_err(|e| error::status(e, key))? {
            return Ok(Some(value));
        }
        if !super::long_poll::changes_before(until, &mut progress).await? {
            return Ok(None);
        }
    }
}

/// Stands for the state that the run has now. Each cluster counts transitions by itself, so the
/// token also has what tells two states with the same count apart.
pub(super) fn token(ms: &MutableState) -> Bytes {
    let info = &ms.execution_info;
    let attempts = ms.activities.values();
    let attempts = attempts.map(|one| format!("/{}.{}.{}", one.version, one.attempt, one.changes));
    format!(
        "{}/{}/{}@{}{}",
        ms.key.run_id,
        info.state_transition_count,
        info.next_event_id,
        ms.last_version(),
        String::from_iter(attempts)
    )
    .into()
}

/// One that a Temporal Server gave out before a failover holds the run id, too. It stands for no state here.
fn check_token(token: &[u8], key: &RunKey) -> Result<(), Status> {
    match token.is_empty() || String::from_utf8_lossy(token).contains(key.run_id.as_str()) {
        true => Ok(()),
        false => Err(status::invalid_argument(
            "long poll token does not match execution",
        )),
    }
}

/// Serves RequestCancelActivityExecution and TerminateActivityExecution.
pub async fn end(engine: &Engine, request: EndActivityExecutionRequest) -> Result<Empty, Status> {
    let key = api::run_key(&request.namespace_id, request.execution.as_ref())?;
    let end = EndActivity {
        terminates: request.terminates,
        reason: request.reason,
        identity: request.identity,
        request_id: request.request_id,
    };
    let ended = engine.change_once(&key, request.gateway_attempt, |ms, ctx| {
        ms.end_activity(end, ctx)
    });
    ended.await
}
