//! Removes deleted namespaces: their runs, what lists and task queues still have of them, and then the record. Each look does
//! what is left to be done, so it does not matter who began, or where that ended.

use std::time::Duration;

use cluster_jobs::{Job, Next, Run};
use cluster_rpc::HistoryClient;
use futures::{StreamExt, stream};
use namespaces::{
    BACKUP_CURSOR_COLLECTION, BACKUP_REQUEST_COLLECTION, BACKUP_STATUS_COLLECTION,
    COPY_PROGRESS_COLLECTION, Deletion, FINAL_BACKUP_WITHIN, Namespace, PacedWatch,
    REFRESH_INTERVAL, ReconnectedWorkers, Refusal,
};
use proto_ids::{RunKey, ShardId, Timestamp};
use proto_messages::{
    meridian::history::v1::DeleteWorkflowExecutionRequest,
    temporal::api::common::v1::WorkflowExecution,
};
use schema_store::{
    StoreError,
    visibility::{VisibilityWrite, query::Query},
};
use tonic::Code;

use crate::WorkerDeps;

/// Pause between two looks at namespaces of which something is left.
const PERIOD: Duration = Duration::from_secs(1);

/// Longest sleep when there is nothing to do.
const IDLE: Duration = Duration::from_secs(60);

/// Rows read at once.
const PAGE: usize = 500;

/// Runs removed at a time.
const AT_ONCE: usize = 16;

/// Advances the deletions that this host owns.
pub(crate) struct NamespaceDeletion {
    deps: WorkerDeps,
    changes: PacedWatch,
}

impl NamespaceDeletion {
    pub fn new(deps: &WorkerDeps) -> Self {
        Self {
            deps: deps.clone(),
            changes: deps.registry.watch_paced(),
        }
    }
}

impl Job for NamespaceDeletion {
    const NAME: &'static str = "namespace-deletion";
    const WAKES_ON_RING_CHANGE: bool = true;

    async fn run(&mut self, run: &Run) -> Next {
        let mut pause = IDLE;
        for namespace in self.deps.registry.all() {
            if let Some(deletion) = namespace.deletion
                && run.owns(&format!("namespace-deletion/{}", namespace.id))
            {
                let left = match go_on(&self.deps, &namespace, deletion).await {
                    Ok(left) => left,
                    Err(error) => {
                        tracing::warn!(namespace = %namespace.name, %error, "cannot remove a deleted namespace yet; retrying");
                        run.failed(error);
                        PERIOD
                    }
                };
                pause = pause.min(left);
            }
        }
        Next::WhenWokenOrAfter(pause)
    }

    async fn woken(&mut self) {
        self.changes.changed().await;
    }
}

/// Does what can be done now. Returns when to look again.
async fn go_on(
    deps: &WorkerDeps,
    namespace: &Namespace,
    deletion: Deletion,
) -> Result<Duration, Refusal> {
    let now = Timestamp::from_nanos(deps.clock.now_nanos());
    // Hosts that have not heard of it yet may still start workflows.
    let mut grace = 2 * deps.settings.get(&REFRESH_INTERVAL);
    if namespace.backup().is_some() {
        // The backup needs the runs to store their last changes.
        grace = grace.max(FINAL_BACKUP_WITHIN);
    }
    let wipe_at = deletion.since.plus(grace);
    if now < wipe_at {
        return Ok(wipe_at.since(now));
    }
    if deletion.wiped.is_zero() {
        if !wipe(deps, namespace).await? {
            return Ok(PERIOD);
        }
        if !deletion.delay.is_zero() {
            deps.manager.note_wiped(&namespace.id).await?;
            return Ok(PERIOD);
        }
    }
    let until = deletion.wiped.plus(deletion.delay);
    if now < until {
        return Ok(until.since(now).min(IDLE));
    }
    let manager = deps.manager.acting(
        "RemoveNamespace",
        "it was deleted, and nothing is left of it",
    );
    manager.remove(&namespace.id).await?;
    tracing::info!(namespace = %namespace.name, id = %namespace.id, "finished removing a deleted namespace");
    Ok(IDLE)
}

/// Removes everything but the record. False when something was still there: only a look that finds nothing is the last.
async fn wipe(deps: &WorkerDeps, namespace: &Namespace) -> Result<bool, StoreError> {
    let mut found = 0;
    for shard in 1..=deps.clusters.current().shard_count {
        let mut after = None;
        loop {
            let store = &deps.store.execution;
            let runs = store.run_list_in_namespace(ShardId::new(shard), &namespace.id, after, PAGE);
            let runs = runs.await?;
            let is_last = runs.len() < PAGE;
            after = runs.last().cloned();
            found += runs.len();
            let removed = stream::iter(runs).map(|run| remove(&deps.history, namespace, deps, run));
            removed.buffer_unordered(AT_ONCE).collect::<()>().await;
            if is_last {
                break;
            }
        }
    }
    if found > 0 {
        tracing::info!(namespace = %namespace.name, runs = found, "removing the runs of a deleted namespace");
        return Ok(false);
    }
    unlist(deps, namespace).await?;
    ReconnectedWorkers::delete(&*deps.store.record, &namespace.id).await?;
    for collection in [
        BACKUP_CURSOR_COLLECTION,
        BACKUP_REQUEST_COLLECTION,
        BACKUP_STATUS_COLLECTION,
        COPY_PROGRESS_COLLECTION,
    ] {
        let (records, key) = (&deps.store.record, namespace.id.as_str());
        if let Some(value) = records.record_get(collection, key).await? {
            records.record_delete(collection, key, &value).await?;
        }
    }
    deps.store
        .task_queue
        .task_queue_delete_all(&namespace.id)
        .await?;
    Ok(true)
}

/// Removes a run. Where others have copies and this cluster is the active one, they hear of it.
async fn remove(history: &HistoryClient, namespace: &Namespace, deps: &WorkerDeps, run: RunKey) {
    let is_told =
        namespace.is_replicated() && namespace.is_active_in(&deps.clusters.current_name());
    let call = DeleteWorkflowExecutionRequest {
        namespace_id: run.namespace_id.to_string(),
        execution: Some(WorkflowExecution {
            workflow_id: run.workflow_id.to_string(),
            run_id: run.run_id.to_string(),
        }),
        local_copy_only: !is_told,
        gateway_attempt: None,
    };
    match history.delete_workflow_execution(call).await {
        Ok(_) => {}
        Err(gone) if gone.code() == Code::NotFound => {}
        // The next look finds it again.
        Err(error) => {
            tracing::debug!(%run, error = error.message(), "a run cannot be removed yet");
        }
    }
}

/// Removes rows of lists that no run stands behind any more.
async fn unlist(deps: &WorkerDeps, namespace: &Namespace) -> Result<(), StoreError> {
    let store = &deps.store.visibility;
    // Deleted rows can stay listed for a moment, so this continues after each page.
    let mut after = None;
    loop {
        let all = Query::default();
        let page = store
            .visibility_list(&namespace.id, &all, PAGE, after)
            .await?;
        if page.records.is_empty() {
            return Ok(());
        }
        let delete = |row: schema_store::visibility::VisibilityRecord| VisibilityWrite::Delete {
            namespace_id: row.namespace_id,
            run_id: row.run_id,
            version: row.version,
        };
        let deletes = page.records.into_iter().map(delete).collect();
        store.visibility_write(deletes).await?;
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests;
