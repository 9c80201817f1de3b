//! Checks that Temporal replicates new writes on every stream, with one workflow for each.
//!
//! Temporal drops replication tasks, including those of a backfill, in two cases: a history host has
//! not yet loaded the namespace's new cluster, or a stream has never connected. A new stream starts
//! at the end of its shard's queue. A write that has arrived rules out both, but only for its stream.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use proto_ids::{NamespaceId, ShardId, WorkflowId};
use proto_messages::{temporal::api::common::v1::WorkflowExecution, time};
use tokio::time::Instant;

use super::{
    job::{Job, REPORT_INTERVAL},
    site::current_run,
};

const CONCURRENCY: usize = 32;

/// Returns when a new write has reached Meridian on every stream.
pub(super) async fn wait_for_streams(job: &Job<'_>) -> anyhow::Result<()> {
    let ids = workflow_ids(job);
    let mut checked = 0;
    let mut reported = Instant::now();
    for batch in ids.chunks(CONCURRENCY) {
        let mut pending = BTreeSet::from_iter(batch);
        job.wait("Temporal to replicate new writes", async || {
            let probes = pending.iter().map(|&id| async move {
                anyhow::Ok(write_and_check(job, id).await?.then_some(id))
            });
            for arrived in try_join_all(probes).await?.into_iter().flatten() {
                pending.remove(arrived);
            }
            Ok(pending.is_empty().then_some(()))
        })
        .await?;
        try_join_all(batch.iter().map(|id| job.terminate_own(job.temporal, id))).await?;
        checked += batch.len();
        if REPORT_INTERVAL <= reported.elapsed() {
            reported = Instant::now();
            job.progress(format!("checked {checked} of {} streams", ids.len()));
        }
    }
    job.progress("Temporal replicates new writes");
    Ok(())
}

/// Returns the run id of each probe's latest run, if Temporal still has it.
pub(super) async fn latest_run_ids(job: &Job<'_>) -> anyhow::Result<BTreeSet<String>> {
    let mut run_ids = BTreeSet::new();
    for batch in workflow_ids(job).chunks(CONCURRENCY) {
        let reads = batch
            .iter()
            .map(|id| job.temporal.workflow(&job.namespace, current_run(id)));
        for probe in try_join_all(reads).await?.into_iter().flatten() {
            run_ids.extend(probe.execution.map(|run| run.run_id));
        }
    }
    Ok(run_ids)
}

/// Returns whether Meridian has the probe. Each call writes, because earlier tasks may be dropped.
async fn write_and_check(job: &Job<'_>, workflow_id: &str) -> anyhow::Result<bool> {
    let mut request = job.signal_own(workflow_id, None);
    // Closes the probe if the command is killed.
    request.workflow_execution_timeout = Some(time::duration_to_proto(job.args.timeout));
    let started = job.temporal.call("start a probe workflow", request).await?;
    let run = WorkflowExecution {
        workflow_id: workflow_id.to_owned(),
        run_id: started.run_id,
    };
    Ok(job.meridian.workflow(&job.namespace, run).await?.is_some())
}

fn workflow_ids(job: &Job<'_>) -> Vec<String> {
    one_id_per_stream(
        &NamespaceId::new(&job.namespace_id),
        job.temporal.info.history_shard_count,
        job.meridian.info.history_shard_count,
    )
}

fn one_id_per_stream(
    namespace: &NamespaceId,
    source_shards: i32,
    target_shards: i32,
) -> Vec<String> {
    // One count divides the other, so each shard of the larger cluster has one stream.
    let streams = source_shards.max(target_shards);
    let mut covered = BTreeSet::new();
    (0_u64..)
        .map(|number| format!("meridian-migrate:probe:{number}"))
        .filter(|id| {
            covered.insert(ShardId::for_workflow(
                namespace,
                &WorkflowId::new(id),
                streams,
            ))
        })
        .take(usize::try_from(streams).unwrap_or_default())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_stream_has_one_probe() {
        let namespace = NamespaceId::new("32049b68-7872-4094-8e63-d0dd59896a83");
        for (source, target) in [(1, 1), (4, 4), (4, 16), (512, 16)] {
            let ids = one_id_per_stream(&namespace, source, target);
            let mut probed = Vec::from_iter(ids.iter().map(|id| {
                let id = WorkflowId::new(id);
                [source, target].map(|count| ShardId::for_workflow(&namespace, &id, count))
            }));
            probed.sort();
            let streams = (1..=source).map(ShardId::new).flat_map(|from| {
                from.mapped(source, target)
                    .into_iter()
                    .map(move |to| [from, to])
            });
            assert_eq!(probed, Vec::from_iter(streams), "{source} to {target}");
        }
    }
}
