//! Reads the runs of chosen workflows from their namespace.
//!
//! The store has no index of a workflow's runs, so they come from visibility and from the pointer to
//! its current run.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use proto_failover::meridian::backup::v1::WorkflowRestoreStep;
use proto_ids::WorkflowId;
use proto_replication::meridian::replication::v1::{RecordKind, ShardRunKey};

use super::{
    context::Context,
    run::{Origin, Workflows},
};
use crate::{
    error::{Result, in_time},
    listing,
    scan::{Export, KeyPage, PAGE_RUNS},
};

const POINTERS_AT_ONCE: usize = 16;

pub(super) async fn read(
    context: &Context<'_>,
    ids: &BTreeSet<String>,
    workflows: &mut Workflows,
) -> Result<()> {
    listing::await_visibility(context.deps, &context.namespace).await?;
    let ids = Vec::from_iter(ids);
    for (index, page) in ids.chunks(PAGE_RUNS).enumerate() {
        context.report(
            WorkflowRestoreStep::ReadNamespace,
            index * PAGE_RUNS,
            ids.len(),
        );
        let mut runs = listing::runs_of(context.deps, &context.namespace, page).await?;
        let pointers = Vec::from_iter(page.iter().map(|id| current_run(context, id)));
        let pointers = stream::iter(pointers).buffered(POINTERS_AT_ONCE);
        let current: Vec<_> = pointers.try_collect().await?;
        runs.extend(current.into_iter().flatten());
        read_runs(context, runs, workflows).await?;
    }
    Ok(())
}

/// Looks for each run that only the backup has supplied. If visibility had lost it, it would
/// otherwise count as deleted.
pub(super) async fn confirm_deletions(
    context: &Context<'_>,
    workflows: &mut Workflows,
) -> Result<()> {
    let runs = workflows.by_id.values().flat_map(|it| it.runs.values());
    let records = runs
        .filter(|run| run.origin == Origin::Backup)
        .map(|run| &run.record);
    let runs = Vec::from_iter(records.map(|it| (it.workflow_id.clone(), it.run_id.clone())));
    read_runs(context, runs, workflows).await?;
    for workflow in workflows.by_id.values_mut() {
        let stored = &workflow.stored_run_ids;
        (workflow.runs).retain(|id, run| run.origin == Origin::Namespace || !stored.contains(id));
    }
    Ok(())
}

async fn current_run(context: &Context<'_>, id: &str) -> Result<Option<(String, String)>> {
    let (deps, namespace_id) = (context.deps, &context.namespace.id);
    let shard = deps.shards.shard_of(namespace_id.as_str(), id);
    let workflow_id = WorkflowId::new(id);
    let current = (deps.store.execution).current_load(shard, namespace_id, &workflow_id);
    let current = in_time(current).await?;
    Ok(current.map(|it| (id.to_owned(), it.run_id.to_string())))
}

/// Takes pairs of workflow id and run id.
async fn read_runs(
    context: &Context<'_>,
    runs: Vec<(String, String)>,
    workflows: &mut Workflows,
) -> Result<()> {
    let namespace_id = context.namespace.id.as_str();
    let mut keys = KeyPage::new();
    for (workflow_id, run_id) in runs {
        let stored = &mut workflows.workflow(&workflow_id).stored_run_ids;
        if stored.insert(run_id.clone()) {
            let shard = context.deps.shards.shard_of(namespace_id, &workflow_id);
            keys.entry(shard.get()).or_default().push(ShardRunKey {
                namespace_id: namespace_id.to_owned(),
                workflow_id,
                run_id,
            });
        }
    }
    let mut export = Export::in_background(keys, Some(context.at));
    while !export.is_done() {
        for (_, runs) in export.next_wave(context.deps).await {
            for record in runs?.into_iter().filter_map(|run| run.record) {
                let workflow = workflows.workflow(&record.workflow_id);
                match record.kind() {
                    RecordKind::Events => workflows.add(record, Origin::Namespace)?,
                    RecordKind::Unreadable => {
                        let cause = "its rows in the database are damaged".to_owned();
                        workflow.damage.insert(record.run_id, cause);
                    }
                    // It has been deleted, or has lost its id in a conflict.
                    _ => drop(workflow.stored_run_ids.remove(&record.run_id)),
                }
            }
        }
    }
    Ok(())
}
