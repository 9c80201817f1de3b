//! DescribeWorkflowExecution: a run's state as the public API tells it.

use cluster_core::{BranchToken, MutableState};
use cluster_shard::Shard;
use proto_ids::{EventId, RunKey};
use proto_messages::{
    meridian::history::v1::DescribeWorkflowExecutionRequest,
    temporal::api::{
        history::v1::{HistoryEvent, history_event::Attributes},
        workflow::v1::RequestIdInfo,
        workflowservice::v1::DescribeWorkflowExecutionResponse,
    },
};
use tonic::Status;

use crate::{api, engine::Engine, error, events, settings};

/// Serves the call.
pub async fn describe(
    engine: &Engine,
    request: DescribeWorkflowExecutionRequest,
) -> Result<DescribeWorkflowExecutionResponse, Status> {
    let public = api::required(request.request)?;
    let key = api::run_key(&request.namespace_id, public.execution.as_ref())?;
    let shard = engine.shard_of(&key).await?;
    let now = engine.now();
    let is_on = |key| (engine.deps.settings).get_for_namespace(key, &public.namespace);
    // The server's own calls name no namespace, and have no use for what costs a read of history.
    let links_signals = !public.namespace.is_empty() && is_on(&settings::SIGNAL_LINKS);
    let look = |ms: &MutableState| {
        let branch = ms.versions.current().branch.clone();
        let reset = is_reset(ms).then(|| (ms.key.clone(), branch));
        let has_signals = ms.execution_info.signal_count > 0;
        let signals = (links_signals && has_signals).then(|| Signals::of(ms));
        (ms.describe(now), reset, signals)
    };
    let (mut response, reset, signals) = shard
        .read(&key, look)
        .await
        .map_err(|e| error::status(e.into(), &key))?;
    if let Some((key, branch)) = reset
        && let Some(extended) = &mut response.workflow_extended_info
    {
        // A run made by reset begins with the events of another one; its own start is the reset.
        let (first, second) = (EventId::new(1), EventId::new(2));
        let batches = events::all(&shard, &key, &branch, first, second).await?;
        let first = batches.into_iter().flatten().next();
        extended.last_reset_time = extended.original_start_time;
        extended.original_start_time = first.and_then(|e| e.event_time);
    }
    if let Some(signals) = signals {
        let extended = response.workflow_extended_info.get_or_insert_default();
        extended
            .request_id_infos
            .extend(signals.read(&shard).await?);
    }
    if !is_on(&cluster_shard::EXTERNAL_PAYLOADS)
        && let Some(info) = &mut response.workflow_execution_info
    {
        (
            info.external_payload_count,
            info.external_payload_size_bytes,
        ) = (0, 0);
    }
    Ok(response)
}

/// Where the signals of a run are. Its state knows their request ids, and not their events.
struct Signals {
    key: RunKey,
    branch: BranchToken,
    next_event_id: EventId,
    buffered: Vec<(String, RequestIdInfo)>,
}

impl Signals {
    fn of(ms: &MutableState) -> Self {
        Self {
            key: ms.key.clone(),
            branch: ms.versions.current().branch.clone(),
            next_event_id: ms.execution_info.next_event_id,
            buffered: ms.buffered.iter().filter_map(signal_in).collect(),
        }
    }

    async fn read(self, shard: &Shard) -> Result<Vec<(String, RequestIdInfo)>, Status> {
        let first = EventId::new(1);
        let batches =
            events::all(shard, &self.key, &self.branch, first, self.next_event_id).await?;
        let written = batches.iter().flatten().filter_map(signal_in);
        Ok(written.chain(self.buffered).collect())
    }
}

fn signal_in(event: &HistoryEvent) -> Option<(String, RequestIdInfo)> {
    let Some(Attributes::WorkflowExecutionSignaledEventAttributes(a)) = &event.attributes else {
        return None;
    };
    let info = RequestIdInfo {
        event_type: event.event_type,
        event_id: event.event_id.max(0),
        buffered: event.event_id < 1,
    };
    (!a.request_id.is_empty()).then(|| (a.request_id.clone(), info))
}

/// Whether a reset made the run.
fn is_reset(ms: &MutableState) -> bool {
    !ms.start.original_run_id.is_empty() && ms.start.original_run_id != ms.key.run_id
}
