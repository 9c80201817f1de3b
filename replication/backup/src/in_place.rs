//! Puts chosen workflows back into their own namespace, while its other workflows keep running.
//!
//! It stores no progress. Each old run determines the id of its new run, so a repeated request finds
//! what an earlier one has done. See docs/internals/restores.md.

mod backup;
mod context;
mod family;
mod live;
mod notes;
mod request;
mod run;
mod verdict;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use cluster_audit::Actor;
use futures::{StreamExt, stream};
use namespaces::Namespace;
use proto_failover::meridian::backup::v1::{
    RestoreWorkflowsRequest, RestoredWorkflow, WorkflowOutcome, WorkflowRestore,
    WorkflowRestoreStep, source, workflow_selection::Kind,
};
use proto_ids::{FormatLevel, Timestamp};
use proto_replication::meridian::replication::v1::{RecreateResult, RecreateRunRequest};
use replication_backup_log::times;

use self::{
    backup::Backup,
    context::Context,
    family::{Families, Planned},
    run::Workflows,
    verdict::Choice,
};
use crate::{
    deps::BackupDeps,
    error::{Error, Result, in_time},
    listing, requests,
};

/// One request has all their histories in memory.
const WORKFLOWS_MAX: usize = 50_000;
const WRITES_AT_ONCE: usize = 16;

/// Returns the last message, and the outcomes by workflow id.
pub(crate) async fn restore(
    deps: &BackupDeps,
    request: &RestoreWorkflowsRequest,
    actor: &Actor,
    report: &(dyn Fn(WorkflowRestore) + Sync),
) -> Result<(WorkflowRestore, Vec<RestoredWorkflow>)> {
    let context = Context {
        deps,
        namespace: active_namespace(deps, &request.namespace).await?,
        at: time(deps, request)?,
        report,
    };
    let mut summary = WorkflowRestore {
        is_complete: true,
        time: times::to_wire(context.at),
        ..WorkflowRestore::default()
    };
    let uri = backup_uri(&context, request)?;
    // The list comes first: a run that has left it by then is removed in the backup that follows.
    let (mut chosen, choice) = choose(&context, request).await?;
    let backup = match &uri {
        Some(uri) => Some(Backup::open(&context, uri, request.skip_damaged, &mut summary).await?),
        None => None,
    };
    match (&backup, choice) {
        (Some(backup), Choice::Mistaken) => chosen.extend(backup.removed_ids().iter().cloned()),
        (Some(backup), Choice::Matched) if !backup.removed_ids().is_empty() => {
            let text = "a query cannot match the workflows that have been deleted or have expired \
                        since that time; choose those by id, or with --terminated-or-deleted";
            summary.warnings.push(text.to_owned());
        }
        (Some(_), _) => {}
        (None, _) => {
            let text = "no backup is read, so deleted workflows cannot be restored";
            summary.warnings.push(text.to_owned());
        }
    }
    let mut families = Families::new(context.namespace.clone(), context.at, chosen, choice);
    while let Some(ids) = families.unread() {
        let mut workflows = Workflows::new(&context, families.bytes());
        live::read(&context, &ids, &mut workflows).await?;
        if let Some(backup) = &backup {
            backup
                .read(&context, &ids, &mut workflows, &mut summary)
                .await?;
            live::confirm_deletions(&context, &mut workflows).await?;
        }
        families.add(ids, workflows);
    }
    let (mut planned, mut outcomes) = families.finish();
    note_old_cluster(&context, &mut planned);
    if request.dry_run {
        outcomes.extend(planned.into_iter().map(|it| it.outcome));
    } else {
        outcomes.extend(write_all(&context, planned, actor).await);
    }
    outcomes.sort_by(|a, b| a.workflow_id.cmp(&b.workflow_id));
    Ok((summary, outcomes))
}

/// Describes a request for the audit log.
pub(crate) fn describe_request(request: &RestoreWorkflowsRequest) -> String {
    let chosen = match request.selection.as_ref().and_then(|it| it.kind.as_ref()) {
        Some(Kind::Ids(ids)) if ids.workflow_ids.len() == 1 => ids.workflow_ids.concat(),
        Some(Kind::Ids(ids)) => format!("{} workflows", ids.workflow_ids.len()),
        Some(Kind::Query(query)) => query.clone(),
        Some(Kind::TerminatedOrDeleted(_)) | None => "terminated or deleted workflows".to_owned(),
    };
    let time = times::from_wire(request.source.as_ref().and_then(|it| it.time));
    format!(
        "{chosen} in {} since {}",
        request.namespace,
        times::text(time)
    )
}

/// Describes the outcomes for the audit log.
pub(crate) fn brief(outcomes: &[RestoredWorkflow]) -> String {
    let mut counts = BTreeMap::<&str, usize>::new();
    for workflow in outcomes {
        let name = workflow.outcome().as_str_name();
        *counts
            .entry(name.trim_start_matches("WORKFLOW_OUTCOME_"))
            .or_default() += 1;
    }
    let counts = counts
        .iter()
        .map(|(name, count)| format!("{}: {count}", name.to_lowercase()));
    Vec::from_iter(counts).join(", ")
}

async fn active_namespace(deps: &BackupDeps, name: &str) -> Result<Arc<Namespace>> {
    let namespace = deps.manager.get(&name.into()).await?;
    let here = deps.clusters.current_name();
    let cause = if namespace.is_deleted() || namespace.is_filling() || namespace.is_rehearsal() {
        format!("namespace {name} is deleted, or is a copy that accepts no workflows")
    } else if !namespace.is_active_in(&here) {
        let active = &namespace.active_cluster;
        format!("namespace {name} is active in cluster {active}; point --address at it")
    } else if namespace.is_partial() {
        format!(
            "cluster {here} does not have all runs of namespace {name} yet, so it cannot tell which were deleted"
        )
    } else if deps.clusters.format_level() < FormatLevel::V7 {
        "restoring single workflows needs Meridian 0.7.0 or later on every host of the cluster"
            .to_owned()
    } else {
        return Ok(namespace);
    };
    Err(Error::Refused(cause))
}

fn time(deps: &BackupDeps, request: &RestoreWorkflowsRequest) -> Result<Timestamp> {
    let time = request.source.as_ref().and_then(|source| source.time);
    let time = time.ok_or_else(|| Error::Refused("the request names no time".to_owned()))?;
    let (time, now) = (times::from_wire(Some(time)), deps.now());
    if now < time {
        return Err(Error::Refused(format!(
            "{} is in the future; the cluster's time is {}",
            times::text(time),
            times::text(now)
        )));
    }
    Ok(time)
}

fn backup_uri(context: &Context<'_>, request: &RestoreWorkflowsRequest) -> Result<Option<String>> {
    match request.source.as_ref().and_then(|it| it.kind.as_ref()) {
        None => Ok(requests::uri_of(&context.namespace)),
        Some(source::Kind::BackupUri(uri)) => Ok(Some(uri.clone())),
        Some(source::Kind::Namespace(name)) if *name == request.namespace => Ok(None),
        Some(source::Kind::Namespace(name)) => Err(Error::Refused(format!(
            "the workflows of namespace {name} can be restored only into {name}, or into a new \
             namespace with --as"
        ))),
    }
}

/// Returns the chosen workflows that the namespace knows of.
async fn choose(
    context: &Context<'_>,
    request: &RestoreWorkflowsRequest,
) -> Result<(BTreeSet<String>, Choice)> {
    let since = format!("CloseTime >= '{}'", times::text(context.at));
    let list = async |filter: &str| {
        let filters = [filter, &since];
        listing::workflow_ids(context.deps, &context.namespace, &filters, WORKFLOWS_MAX).await
    };
    let (ids, choice) = match request.selection.as_ref().and_then(|it| it.kind.as_ref()) {
        Some(Kind::Ids(ids)) => (BTreeSet::from_iter(ids.workflow_ids.clone()), Choice::Named),
        Some(Kind::Query(query)) if !query.trim().is_empty() => {
            (list(query).await?, Choice::Matched)
        }
        Some(Kind::TerminatedOrDeleted(true)) => (
            list("ExecutionStatus = 'Terminated'").await?,
            Choice::Mistaken,
        ),
        _ => return Err(Error::Refused("the request chooses no workflow".to_owned())),
    };
    if ids.iter().any(|id| id.is_empty() || id.contains('\0')) {
        let text = "a workflow ID is empty or contains a NUL character";
        return Err(Error::Refused(text.to_owned()));
    }
    if WORKFLOWS_MAX < ids.len() {
        return Err(Error::Refused(format!(
            "more than {WORKFLOWS_MAX} workflows are chosen; restore them in parts, with --query or \
             --workflow-id-file"
        )));
    }
    Ok((ids, choice))
}

/// Once active, an earlier release reports the end of a child's old run to its restored parent.
fn note_old_cluster(context: &Context<'_>, planned: &mut [Planned]) {
    let topology = context.deps.clusters.topology();
    let mut clusters = context.namespace.clusters.iter();
    let Some(old) = clusters.find(|name| topology.format_level(name) < Some(FormatLevel::V7))
    else {
        return;
    };
    for parent in planned.iter_mut().filter(|it| !it.child_ids.is_empty()) {
        parent.outcome.notes.push(format!(
            "cluster {old} may tell it that its children were terminated; upgrade {old} to 0.7.0 \
             before the namespace moves there"
        ));
    }
}

/// Writes children before their parents, because a new parent asks its children for their results.
async fn write_all(
    context: &Context<'_>,
    mut left: Vec<Planned>,
    actor: &Actor,
) -> Vec<RestoredWorkflow> {
    let total = left.len();
    let mut outcomes = Vec::new();
    let mut failed = BTreeSet::new();
    while !left.is_empty() {
        let unwritten = BTreeSet::from_iter(left.iter().map(|it| it.outcome.workflow_id.clone()));
        let is_ready = |it: &Planned| it.child_ids.is_disjoint(&unwritten);
        // Histories are input, so children can form a cycle.
        let has_cycle = !left.iter().any(is_ready);
        let ready;
        (ready, left) = left.into_iter().partition(|it| has_cycle || is_ready(it));
        let writes = Vec::from_iter(
            ready
                .into_iter()
                .map(|it| write(context, it, actor, &failed)),
        );
        let mut writes = stream::iter(writes).buffer_unordered(WRITES_AT_ONCE);
        while let Some(outcome) = writes.next().await {
            outcomes.push(outcome);
            context.report(WorkflowRestoreStep::Write, outcomes.len(), total);
        }
        drop(writes);
        let failures = outcomes
            .iter()
            .filter(|it| it.outcome() == WorkflowOutcome::Failed);
        failed = failures.map(|it| it.workflow_id.clone()).collect();
    }
    outcomes
}

async fn write(
    context: &Context<'_>,
    planned: Planned,
    actor: &Actor,
    failed: &BTreeSet<String>,
) -> RestoredWorkflow {
    let mut outcome = planned.outcome;
    let (shards, namespace_id) = (&context.deps.shards, context.namespace.id.as_str());
    let request = RecreateRunRequest {
        shard_id: shards.shard_of(namespace_id, &outcome.workflow_id).get(),
        namespace_id: namespace_id.to_owned(),
        reason: format!("restored as of {}. {}", times::text(context.at), actor.why)
            .trim_end()
            .to_owned(),
        identity: actor.who.clone(),
        ..planned.request
    };
    let written = match planned.child_ids.intersection(failed).next() {
        Some(child) => Err(Error::Refused(format!(
            "its child {child} was not restored"
        ))),
        None => in_time(shards.recreate_run(request)).await,
    };
    let (result, cause) = match written {
        Ok(response) => match response.result() {
            RecreateResult::Created => return outcome,
            RecreateResult::Repeated => {
                outcome.set_outcome(WorkflowOutcome::AlreadyRestored);
                return outcome;
            }
            RecreateResult::IdInUse => (WorkflowOutcome::IdReused, None),
            RecreateResult::Rejected | RecreateResult::Unspecified => {
                (WorkflowOutcome::Failed, Some(response.cause))
            }
        },
        Err(error) => (WorkflowOutcome::Failed, Some(error.to_string())),
    };
    RestoredWorkflow {
        outcome: result.into(),
        new_run_id: String::new(),
        notes: Vec::from_iter(cause),
        activities: Vec::new(),
        ..outcome
    }
}
