//! Checks Meridian's replica against the runs in Temporal's database, and copies the missing ones.
//!
//! The backfill copies only what Temporal's visibility store lists, and no other RPC enumerates
//! runs. The operator therefore exports their keys. Runs that start after the export need no
//! check, provided that Temporal was replicating new writes by then.

mod file;

use std::{path::Path, time::Duration};

use anyhow::{Context, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use proto_messages::{
    schedule, standalone,
    temporal::{
        api::common::v1::WorkflowExecution, server::api::enums::v1::WorkflowExecutionState as State,
    },
};
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeMutableStateRequest, DescribeMutableStateResponse,
    GenerateLastHistoryReplicationTasksRequest,
};
use serde::Serialize;
use tokio::time::{Instant, sleep};
use tonic::Code;

use super::{
    job::{Job, OWN, REPORT_INTERVAL},
    probe, replicate,
    report::MigrationFinding,
};

const NOT_CHECKED: &str = "not checked: runs, schedules and deployments that are missing from \
    Temporal's visibility store, and would stay behind. Pass --inventory to find and move them; \
    see docs/guides/migrate-from-temporal.md";

const BATCH_RUNS: usize = 1_000;
const CONCURRENCY: usize = 16;
const DEPLOYMENT_ID_PREFIX: &str = "temporal-sys-worker-deployment:";
const DEPLOYMENT_TYPE_PREFIX: &str = "temporal-sys-worker-deployment-";

// Temporal's archetypes, which are the kinds of rows in its `executions` table.
const WORKFLOW: &str = "";
const SCHEDULE: &str = "scheduler.scheduler";
const NEXUS_OPERATION: &str = "nexusoperation.operation";

#[derive(Debug, Default, Serialize)]
pub(super) struct InventoryCheck {
    /// The namespace's rows in the file.
    pub runs: usize,
    /// The rows that are runs of the application, whether or not Temporal lists them.
    pub application_runs: usize,
    /// The runs that Meridian needed and did not have.
    pub missing: usize,
    pub copied: usize,
}

/// What the check does with a missing run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnMissing {
    Count,
    Copy,
}

struct MissingRun {
    execution: WorkflowExecution,
    archetype: &'static str,
}

enum CheckedRun {
    Present,
    Missing(MissingRun),
    /// It was deleted, is not a run of the application, or moves in another way.
    NotNeeded,
}

#[derive(Default)]
struct CheckedBatch {
    present: usize,
    missing: Vec<MissingRun>,
}

/// Without `--inventory`, warns of what was not checked and returns `None`.
pub(super) async fn check(
    job: &Job<'_>,
    action: OnMissing,
) -> anyhow::Result<Option<InventoryCheck>> {
    let Some(path) = &job.args.inventory else {
        job.warn(NOT_CHECKED.to_owned());
        return Ok(None);
    };
    let mut result = InventoryCheck {
        runs: validate(job, path).await?,
        ..Default::default()
    };
    let mut runs = file::read(path, &job.namespace_id)?;
    let mut checked = 0;
    let mut reported = Instant::now();
    while checked < result.runs {
        let batch: Vec<_> = runs.by_ref().take(BATCH_RUNS).collect::<Result<_, _>>()?;
        ensure!(
            !batch.is_empty(),
            "{} changed while it was read",
            path.display()
        );
        checked += batch.len();
        let CheckedBatch { present, missing } = check_batch(job, batch).await?;
        result.application_runs += present + missing.len();
        result.missing += missing.len();
        if action == OnMissing::Copy && !missing.is_empty() {
            result.copied += missing.len();
            copy(job, missing).await?;
        }
        if REPORT_INTERVAL <= reported.elapsed() {
            reported = Instant::now();
            job.progress(format!(
                "checked {checked} of the inventory's {} runs",
                result.runs
            ));
        }
    }
    Ok(Some(result))
}

/// Rejects a file that is malformed, outdated or from another database. Returns its number of runs.
async fn validate(job: &Job<'_>, path: &Path) -> anyhow::Result<usize> {
    // The probes' latest runs were replicated, so an export that has them is recent enough.
    let mut probes = probe::latest_run_ids(job).await?;
    if probes.is_empty() {
        job.warn("not checked: that the inventory was exported after replication began".to_owned());
    }
    let mut count = 0;
    for run in file::read(path, &job.namespace_id)? {
        let run = run?;
        count += 1;
        probes.remove(&run.run_id);
        // The handover would otherwise know only the listed schedules and deployments.
        if let Some(id) = run.workflow_id.strip_prefix(schedule::ID_PREFIX) {
            job.inventory_schedules.borrow_mut().insert(id.to_owned());
        } else if let Some(name) = run.workflow_id.strip_prefix(DEPLOYMENT_ID_PREFIX) {
            job.inventory_deployments
                .borrow_mut()
                .insert(name.to_owned());
        }
    }
    let name = path.display();
    ensure!(
        probes.is_empty(),
        "{name} is incomplete, or was exported before replication began. Export it again"
    );
    if count == 0 {
        job.warn(format!(
            "{name} has no run of this namespace. Is it from the right database?"
        ));
    }
    Ok(count)
}

async fn check_batch(job: &Job<'_>, runs: Vec<WorkflowExecution>) -> anyhow::Result<CheckedBatch> {
    let checks = stream::iter(runs).map(|run| check_run(job, run));
    let checked: Vec<_> = checks.buffered(CONCURRENCY).try_collect().await?;
    let mut batch = CheckedBatch::default();
    for run in checked {
        match run {
            CheckedRun::Present => batch.present += 1,
            CheckedRun::Missing(run) => batch.missing.push(run),
            CheckedRun::NotNeeded => {}
        }
    }
    Ok(batch)
}

async fn check_run(job: &Job<'_>, execution: WorkflowExecution) -> anyhow::Result<CheckedRun> {
    let id = &execution.workflow_id;
    let action = format!("describe run {} of {id}", execution.run_id);
    // A row does not name its archetype, and a request finds only runs of the archetype it names.
    for archetype in [
        WORKFLOW,
        standalone::ARCHETYPE_NAME,
        SCHEDULE,
        NEXUS_OPERATION,
    ] {
        let request = DescribeMutableStateRequest {
            namespace: job.namespace.clone(),
            execution: Some(execution.clone()),
            skip_force_reload: true,
            archetype: archetype.to_owned(),
            ..Default::default()
        };
        let is_replicated = matches!(archetype, WORKFLOW | standalone::ARCHETYPE_NAME);
        if is_replicated {
            let replica = job
                .meridian
                .call_unless(Code::NotFound, &action, request.clone());
            if let Some(described) = replica.await? {
                let (state, kind) = state_and_type(described);
                return Ok(if is_application_run(state, &kind) {
                    CheckedRun::Present
                } else {
                    CheckedRun::NotNeeded
                });
            }
        }
        let described = match job.temporal.try_call(request).await {
            Err(status) if status.code() == Code::NotFound => continue,
            Err(status) if status.message().starts_with("unknown archetype") => continue,
            result => result.with_context(|| job.temporal.server.cannot(&action))?,
        };
        let (state, kind) = state_and_type(described);
        let is_open = matches!(state, State::Created | State::Running);
        if archetype == SCHEDULE || kind == schedule::WORKFLOW_TYPE {
            if is_open {
                note_schedule(job, id.strip_prefix(schedule::ID_PREFIX).unwrap_or(id)).await?;
            }
            return Ok(CheckedRun::NotNeeded);
        }
        if archetype == NEXUS_OPERATION && is_open {
            job.note(MigrationFinding {
                blocks: job.wants_handover(),
                text: format!("the running standalone Nexus operation {id} cannot move"),
            });
        }
        if !is_replicated || !is_application_run(state, &kind) {
            return Ok(CheckedRun::NotNeeded);
        }
        return Ok(CheckedRun::Missing(MissingRun {
            execution,
            archetype,
        }));
    }
    // Temporal has deleted the run since the export.
    Ok(CheckedRun::NotNeeded)
}

fn state_and_type(described: DescribeMutableStateResponse) -> (State, String) {
    let run = described.database_mutable_state.unwrap_or_default();
    let state = run.execution_state.unwrap_or_default().state();
    let kind = run.execution_info.unwrap_or_default().workflow_type_name;
    (state, kind)
}

fn is_application_run(state: State, kind: &str) -> bool {
    // A zombie has lost a conflict and never runs; the backfill skips it too.
    state != State::Zombie
        && kind != OWN
        && kind != schedule::WORKFLOW_TYPE
        && !kind.starts_with(DEPLOYMENT_TYPE_PREFIX)
}

/// Adds a schedule that only Temporal has to the handover, or warns if it is too late for that.
async fn note_schedule(job: &Job<'_>, id: &str) -> anyhow::Result<()> {
    let described = job.temporal.namespace(&job.namespace).await?;
    let config = described.and_then(|described| described.replication_config);
    if config.is_some_and(|config| config.active_cluster_name == job.meridian.name) {
        job.warn(format!(
            "schedule {id} stayed in Temporal and does not run. Create it again"
        ));
    } else {
        job.inventory_schedules.borrow_mut().insert(id.to_owned());
    }
    Ok(())
}

/// Has Temporal send the runs, and waits until each has arrived or was deleted.
async fn copy(job: &Job<'_>, mut missing: Vec<MissingRun>) -> anyhow::Result<()> {
    for run in &missing {
        let request = GenerateLastHistoryReplicationTasksRequest {
            namespace: job.namespace.clone(),
            execution: Some(run.execution.clone()),
            target_clusters: vec![job.meridian.name.clone()],
            archetype: run.archetype.to_owned(),
            ..Default::default()
        };
        let action = format!("replicate {}", run.execution.workflow_id);
        let sent = job.temporal.call_unless(Code::NotFound, &action, request);
        let (sent, ()) = tokio::join!(sent, sleep(Duration::from_secs(1) / job.args.rate));
        sent?;
    }
    let arrived = job.wait("the missing runs to arrive", async || {
        replicate::check_dead_letters(job).await?;
        let runs = missing.iter().map(|run| run.execution.clone());
        missing = check_batch(job, runs.collect()).await?.missing;
        Ok(missing.is_empty().then_some(()))
    });
    arrived.await.with_context(|| {
        let examples = missing
            .iter()
            .take(3)
            .map(|run| run.execution.workflow_id.as_str());
        format!(
            "Meridian is missing runs, such as {}",
            Vec::from_iter(examples).join(", ")
        )
    })
}
