//! Reads the runs of chosen workflows from their namespace.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use proto_failover::meridian::backup::v1::WorkflowRestoreStep;
use proto_ids::RunKey;
use proto_replication::meridian::replication::v1::{RecordKind, ShardRunKey};

use super::{
    Context,
    run::{Origin, Workflows},
};
use crate::{
    error::{Result, in_time},
    scan::{Export, KeyPage, PAGE_RUNS},
};

const LISTINGS_AT_ONCE: usize = 16;
/// Most workflow ids have one run.
const FIRST_LISTING_RUNS: usize = 4;
/// It sorts before every run id.
const NO_RUN_ID: &str = "00000000-0000-0000-0000-000000000000";

pub(super) async fn read(
    context: &Context<'_>,
    ids: &BTreeSet<String>,
    workflows: &mut Workflows,
) -> Result<()> {
    let ids = Vec::from_iter(ids);
    for (index, page) in ids.chunks(PAGE_RUNS).enumerate() {
        context.report(
            WorkflowRestoreStep::ReadNamespace,
            index * PAGE_RUNS,
            ids.len(),
        );
        let listings = Vec::from_iter(page.iter().map(|id| list_runs(context, id)));
        let listings: Vec<_> = stream::iter(listings)
            .buffered(LISTINGS_AT_ONCE)
            .try_collect()
            .await?;
        let mut keys = KeyPage::new();
        for (shard_id, runs) in listings {
            for run in &runs {
                let workflow = workflows.workflow(&run.workflow_id);
                workflow.stored_run_ids.insert(run.run_id.clone());
            }
            keys.entry(shard_id).or_default().extend(runs);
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
                        // It was deleted after the listing, or has lost its id in a conflict.
                        _ => drop(workflow.stored_run_ids.remove(&record.run_id)),
                    }
                }
            }
        }
    }
    Ok(())
}

/// Returns the workflow's shard, and its runs.
async fn list_runs(context: &Context<'_>, workflow_id: &str) -> Result<(i32, Vec<ShardRunKey>)> {
    let (deps, namespace_id) = (context.deps, &context.namespace.id);
    let shard = deps.shards.shard_of(namespace_id.as_str(), workflow_id);
    let mut after = RunKey::new(namespace_id.as_str(), workflow_id, NO_RUN_ID);
    let mut limit = FIRST_LISTING_RUNS;
    let mut runs = Vec::new();
    loop {
        let page =
            (deps.store.execution).run_list_in_namespace(shard, namespace_id, Some(after), limit);
        let mut page = in_time(page).await?;
        page.retain(|key| key.workflow_id.as_str() == workflow_id);
        runs.extend(page.iter().map(|key| ShardRunKey {
            namespace_id: namespace_id.to_string(),
            workflow_id: workflow_id.to_owned(),
            run_id: key.run_id.to_string(),
        }));
        let is_full = page.len() == limit;
        match page.pop() {
            Some(last) if is_full => after = last,
            _ => return Ok((shard.get(), runs)),
        }
        limit = PAGE_RUNS;
    }
}
