//! Reads what clusters hold, by the public API: which runs there are, and each run's history from each
//! cluster's own data. The same reading serves convergence (are both sides equal yet?) and the judges.

mod replaced;
mod state;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{StreamExt, stream};
use proto_messages::{
    Wire,
    temporal::api::{
        enums::v1::EventType,
        history::v1::{History, HistoryEvent, history_event::Attributes},
        workflowservice::v1::{
            CountWorkflowExecutionsRequest, DescribeWorkflowExecutionRequest,
            ListWorkflowExecutionsRequest,
        },
    },
};
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeMutableStateRequest, GetWorkflowExecutionRawHistoryV2Request,
};
use proto_services::temporal::server::api::adminservice::v1::admin_service_client::AdminServiceClient;
use scenarios_load::{
    client::{Whose, execution},
    connect::local,
};
use tokio::time::Instant;
use tonic::{Code, Status};

pub(crate) use state::{cluster_settings, cluster_state};

use crate::{
    check::{EVIDENCE_MAX, Histories, LosingBranch, RunKey, equal_difference, is_open, successor},
    definition::{Drill, Loss},
    oracle::{Call, Op},
    workload::Side,
};

/// Histories read at once from a cluster.
const READ_AT_ONCE: usize = 16;

/// How long one call for a branch may take.
const READ_WITHIN: Duration = Duration::from_secs(10);

/// Largest answer of the admin API that is taken.
const ADMIN_BYTES_MAX: usize = 64 << 20;

/// Runs that were acknowledged to clients and are not to be deleted; lists may lag behind.
pub(crate) fn runs_of(calls: &[Call]) -> BTreeSet<RunKey> {
    let deletions = deletions(calls);
    let mut runs = begun_by(calls);
    runs.retain(|run| !deletions.contains_key(run));
    runs
}

/// Runs that clients wanted to be deleted, and whether that was acknowledged.
fn deletions(calls: &[Call]) -> BTreeMap<RunKey, bool> {
    let mut deletions = BTreeMap::new();
    for call in calls.iter().filter(|call| call.op == Op::Delete) {
        let run = (call.workflow_id.clone(), call.run_id.clone());
        *deletions.entry(run).or_default() |= call.acknowledged();
    }
    deletions
}

fn begun_by(calls: &[Call]) -> BTreeSet<RunKey> {
    calls
        .iter()
        .filter(|c| c.acknowledged())
        .filter_map(|c| {
            let run_id = match &c.op {
                Op::Start => &c.run_id,
                Op::Reset { new_run_id } => new_run_id,
                _ => return None,
            };
            (!run_id.is_empty()).then(|| (c.workflow_id.clone(), run_id.clone()))
        })
        .collect()
}

/// Runs of which a worker had a task. No client knows those that a schedule started, and lists tell of them late.
fn worked_on(calls: &[Call]) -> BTreeSet<RunKey> {
    let is_task = |c: &&Call| c.acknowledged() && matches!(c.op, Op::WorkflowTask { .. });
    let tasks = calls.iter().filter(is_task);
    tasks
        .map(|c| (c.workflow_id.clone(), c.run_id.clone()))
        .collect()
}

/// How many runs a cluster counts for a list filter.
pub(crate) async fn counted(side: &Side, filter: &str) -> Result<i64, Status> {
    let request = CountWorkflowExecutionsRequest {
        namespace: side.namespace(),
        query: filter.to_owned(),
    };
    let mut api = side.client.connections().api();
    let answer = api.count_workflow_executions(local(request, READ_WITHIN));
    Ok(answer.await?.into_inner().count)
}

/// The runs that a cluster lists for a list filter.
pub(crate) async fn listed(side: &Side, filter: &str) -> Result<BTreeSet<RunKey>, Status> {
    let mut runs = BTreeSet::new();
    let mut token = bytes::Bytes::new();
    loop {
        let request = ListWorkflowExecutionsRequest {
            namespace: side.namespace(),
            page_size: 500,
            next_page_token: token,
            query: filter.to_owned(),
        };
        let page = side
            .client
            .connections()
            .api()
            .list_workflow_executions(local(request, Duration::from_secs(10)))
            .await?
            .into_inner();
        runs.extend(
            page.executions
                .into_iter()
                .filter_map(|e| e.execution)
                .map(|e| (e.workflow_id, e.run_id)),
        );
        token = page.next_page_token;
        if token.is_empty() {
            return Ok(runs);
        }
    }
}

/// Reads the histories of `runs` as one cluster holds them. A run the cluster does not have is left
/// out; one it cannot show is named with the reason.
pub(crate) async fn histories(side: &Side, runs: &BTreeSet<RunKey>) -> Histories {
    let mut read = Histories {
        cluster: side.cluster.clone(),
        ..Default::default()
    };
    let mut results = stream::iter(runs.iter().cloned())
        .map(|key| async move {
            let result = side.client.history(&key.0, &key.1, Whose::Own).await;
            (key, result)
        })
        .buffer_unordered(READ_AT_ONCE);
    while let Some((key, result)) = results.next().await {
        match result {
            Ok(mut events) => {
                drop_transient_events(&mut events);
                read.runs.insert(key, events);
            }
            Err(status) if status.code() == Code::NotFound => {}
            Err(status) => {
                let why = format!("{:?}: {}", status.code(), status.message());
                read.unreadable.insert(key, why);
            }
        }
    }
    read
}

/// Removes the events of a workflow task's retry that has not completed. The API appends them to a
/// history, but they are neither stored nor replicated, so each cluster shows its own attempt.
fn drop_transient_events(events: &mut Vec<HistoryEvent>) {
    let is_started =
        events.last().map(HistoryEvent::event_type) == Some(EventType::WorkflowTaskStarted);
    let scheduled = events.len().saturating_sub(if is_started { 2 } else { 1 });
    let attributes = events
        .get(scheduled)
        .and_then(|event| event.attributes.as_ref());
    if let Some(Attributes::WorkflowTaskScheduledEventAttributes(task)) = attributes
        && 1 < task.attempt
    {
        events.truncate(scheduled);
    }
}

/// The pending workflow tasks of runs that are open. One that cannot be described is left out.
pub(crate) async fn pending(side: &Side, read: &mut Histories) {
    let open = read.runs.iter().filter(|(_, events)| is_open(events));
    for (run, _) in open.take(EVIDENCE_MAX) {
        let request = DescribeWorkflowExecutionRequest {
            namespace: side.namespace(),
            execution: Some(execution(&run.0, &run.1)),
        };
        let mut api = side.client.connections().api();
        let described = api.describe_workflow_execution(local(request, READ_WITHIN));
        let described = described.await.map(tonic::Response::into_inner);
        if let Some(task) = described.ok().and_then(|d| d.pending_workflow_task) {
            read.pending.insert(run.clone(), task);
        }
    }
}

/// Reads the branches of runs that one cluster keeps beside the winning ones, and names those it cannot show.
pub(crate) async fn losing_branches(
    side: &Side,
    runs: &BTreeSet<RunKey>,
) -> (Vec<LosingBranch>, Vec<String>) {
    let (mut read, mut unread) = (Vec::new(), Vec::new());
    for run in runs {
        match losing_branches_of(side, run).await {
            Ok(branches) => read.extend(branches),
            // A run that is not there has no branches there.
            Err(status) if status.code() == Code::NotFound => {}
            Err(status) => {
                unread.push(format!("{} {} on {}: {status}", run.0, run.1, side.cluster))
            }
        }
    }
    match replaced::branches(side, runs).await {
        Ok(branches) => read.extend(branches),
        Err(status) => unread.push(format!("replaced copies on {}: {status}", side.cluster)),
    }
    (read, unread)
}

async fn losing_branches_of(side: &Side, run: &RunKey) -> Result<Vec<LosingBranch>, Status> {
    let mut admin = side.admin().max_decoding_message_size(ADMIN_BYTES_MAX);
    let execution = Some(execution(&run.0, &run.1));
    let request = DescribeMutableStateRequest {
        namespace: side.namespace(),
        execution: execution.clone(),
        ..Default::default()
    };
    let described = admin
        .describe_mutable_state(local(request, READ_WITHIN))
        .await?;
    let state = described.into_inner().database_mutable_state;
    let info = state.and_then(|s| s.execution_info).unwrap_or_default();
    let histories = info.version_histories.unwrap_or_default();
    let current = histories.current_version_history_index;
    let mut branches = Vec::new();
    for (n, history) in (0..).zip(&histories.histories) {
        let Some(last) = history.items.last().filter(|_| n != current) else {
            continue;
        };
        let request = GetWorkflowExecutionRawHistoryV2Request {
            namespace_id: info.namespace_id.clone(),
            execution: execution.clone(),
            // The end is exclusive; the branch is the one that it belongs to.
            end_event_id: last.event_id + 1,
            end_event_version: last.version,
            maximum_page_size: 500,
            ..Default::default()
        };
        let events = raw_events(&mut admin, request).await?;
        if events.last().map(|e| (e.event_id, e.version)) != Some((last.event_id, last.version)) {
            return Err(Status::data_loss(
                "the branch does not end at the last item of its version history",
            ));
        }
        branches.push(LosingBranch {
            cluster: side.cluster.clone(),
            run: run.clone(),
            events,
        });
    }
    Ok(branches)
}

/// All events of a branch.
async fn raw_events(
    admin: &mut AdminServiceClient,
    mut request: GetWorkflowExecutionRawHistoryV2Request,
) -> Result<Vec<HistoryEvent>, Status> {
    let mut events = Vec::new();
    loop {
        let page = admin
            .get_workflow_execution_raw_history_v2(local(request.clone(), READ_WITHIN))
            .await?
            .into_inner();
        for batch in page.history_batches {
            let decoded = History::from_wire(batch.data)
                .map_err(|e| Status::data_loss(format!("cannot decode an event batch: {e}")))?;
            events.extend(decoded.events);
        }
        request.next_page_token = page.next_page_token;
        if request.next_page_token.is_empty() {
            return Ok(events);
        }
    }
}

/// The outcome of waiting for equality.
pub(crate) struct Convergence {
    /// The state of each cluster, as last read.
    pub(crate) clusters: Vec<Histories>,
    /// How long it took; absent when it did not happen in time.
    pub(crate) took: Option<Duration>,
    /// Runs that are not equal.
    pub(crate) unequal: Vec<RunKey>,
}

impl Convergence {
    /// Returns a line for each unequal run, with its last event in each cluster.
    pub(crate) fn evidence(&self) -> Vec<String> {
        let line = |key: &RunKey| {
            let ends = self.clusters.iter().map(|held| {
                let cluster = &held.cluster;
                match held.runs.get(key).and_then(|events| events.last()) {
                    Some(last) => format!(
                        "{cluster} ends with {:?} {}@{}",
                        last.event_type(),
                        last.event_id,
                        last.version
                    ),
                    None => format!("{cluster} returned no history"),
                }
            });
            let (workflow_id, run_id) = key;
            format!(
                "{workflow_id} run {run_id}: {}",
                Vec::from_iter(ends).join(", ")
            )
        };
        self.unequal
            .iter()
            .take(crate::check::EVIDENCE_MAX)
            .map(line)
            .collect()
    }
}

/// Reads again and again what is not yet equal on all sides, until all is or the drill's time is over. Runs are
/// those clients know, those any cluster lists, and those that the histories of others name.
pub(crate) async fn converge(sides: &[Side], calls: &[Call], drill: &Drill) -> Convergence {
    let within = drill.limits.converge.get();
    let begun = Instant::now();
    let mut clusters: Vec<Histories> = sides
        .iter()
        .map(|s| Histories {
            cluster: s.cluster.clone(),
            ..Default::default()
        })
        .collect();
    let mut settled: BTreeSet<RunKey> = BTreeSet::new();
    let deletions = deletions(calls);
    let (known, worked_on) = (begun_by(calls), worked_on(calls));
    loop {
        let mut runs = known.clone();
        // A run that an earlier round has read must be read again after it has left the lists.
        runs.extend(deletions.keys().cloned());
        runs.extend(named_by(&clusters));
        let mut lists_read = true;
        for side in sides {
            match listed(side, "").await {
                Ok(more) => runs.extend(more),
                Err(status) => {
                    lists_read = false;
                    tracing::debug!(cluster = side.cluster, %status, "not listed");
                }
            }
        }
        let mut pending: BTreeSet<RunKey> = runs.union(&worked_on).cloned().collect();
        // A deposed cluster refuses to show an unconfirmed run, and then discards it.
        pending.extend(clusters.iter().flat_map(|c| c.unreadable.keys().cloned()));
        pending.retain(|run| !settled.contains(run));
        let reads = sides.iter().map(|side| histories(side, &pending));
        for (kept, fresh) in clusters
            .iter_mut()
            .zip(futures::future::join_all(reads).await)
        {
            for key in &pending {
                kept.runs.remove(key);
                kept.unreadable.remove(key);
            }
            kept.runs.extend(fresh.runs);
            kept.unreadable.extend(fresh.unreadable);
        }
        for key in &pending {
            let deletion = deletions.get(key);
            let is_gone = !clusters
                .iter()
                .any(|c| c.runs.contains_key(key) || c.unreadable.contains_key(key));
            // After a forced failover it may be there again.
            let has_to_go = deletion == Some(&true) && drill.limits.loss == Loss::None;
            let is_settled = match is_gone {
                // Whether a worker's writes may be lost with it is for the judges to say.
                true => deletion.is_some() || drill.outlives_retention() || !runs.contains(key),
                false => !has_to_go && is_equal_everywhere(&clusters, key),
            };
            if is_settled {
                settled.insert(key.clone());
            }
        }
        let unequal = Vec::from_iter(pending.difference(&settled).cloned());
        // Lists must have been read since the last change, or a run only one side knows is missed; and what was read last
        // may name others.
        let is_whole = lists_read && named_by(&clusters).all(|run| runs.contains(&run));
        if unequal.is_empty() && is_whole {
            let took = Some(begun.elapsed());
            return Convergence {
                clusters,
                took,
                unequal,
            };
        }
        if begun.elapsed() > within {
            return Convergence {
                clusters,
                took: None,
                unequal,
            };
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// The runs that histories name as children or successors.
fn named_by(clusters: &[Histories]) -> impl Iterator<Item = RunKey> {
    let runs = clusters.iter().flat_map(|cluster| &cluster.runs);
    runs.flat_map(|((id, _), events)| {
        let named = events.iter().filter_map(successor);
        named.map(move |(next, is_child)| match is_child {
            true => (next.workflow_id, next.run_id),
            false => (id.clone(), next.run_id),
        })
    })
}

/// Whether every cluster holds the same history of a run.
fn is_equal_everywhere(clusters: &[Histories], key: &RunKey) -> bool {
    let Some((first, others)) = clusters.split_first() else {
        return false;
    };
    let Some(events) = first.runs.get(key) else {
        return false;
    };
    let is_equal = |other: &Histories| {
        let held = other.runs.get(key);
        held.is_some_and(|held| equal_difference(events, held).is_none())
    };
    others.iter().all(is_equal)
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::history::v1::WorkflowTaskScheduledEventAttributes;

    use super::*;

    fn event(kind: EventType) -> HistoryEvent {
        HistoryEvent {
            event_type: kind.into(),
            ..Default::default()
        }
    }

    fn scheduled(attempt: i32) -> HistoryEvent {
        let task = WorkflowTaskScheduledEventAttributes {
            attempt,
            ..Default::default()
        };
        HistoryEvent {
            attributes: Some(Attributes::WorkflowTaskScheduledEventAttributes(task)),
            ..event(EventType::WorkflowTaskScheduled)
        }
    }

    #[test]
    fn only_a_retry_that_has_not_completed_is_dropped() {
        let kept = |attempt, later: &[EventType]| {
            let mut events = vec![event(EventType::WorkflowTaskFailed), scheduled(attempt)];
            events.extend(later.iter().copied().map(event));
            drop_transient_events(&mut events);
            events.len()
        };
        let started = EventType::WorkflowTaskStarted;
        assert_eq!([kept(2, &[]), kept(2, &[started])], [1, 1]);
        assert_eq!([kept(1, &[]), kept(1, &[started])], [2, 3]);
        assert_eq!(kept(2, &[started, EventType::WorkflowTaskCompleted]), 4);
    }
}
