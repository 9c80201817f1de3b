//! Starts, describes and resumes copies.

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use cluster_archive::canonical_uri;
use namespaces::{
    CopyPurpose, CopyStage, Namespace, NamespaceCopy, Refusal, limits::ID_LENGTH, rules::NewCopy,
};
use proto_failover::meridian::backup::v1::{
    CopyInfo, CopyOptions, CopyProgress, CopyState, Source, StartCopyRequest, source::Kind,
};
use proto_messages::{batch, time::duration_from_proto};
use replication_backup_log::times;
use tokio::time::{Instant, sleep};

use crate::{
    copy::{Plan, load_progress},
    deps::BackupDeps,
    error::{Error, Result, in_storage_time},
    listing,
    requests::POLL_EVERY,
};

/// How long a resume waits for batch jobs. The command waits twice as long for a response.
const BATCH_JOBS_WITHIN: Duration = Duration::from_secs(15);
const WAIT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(86_400);

/// Registers a copy, or continues the restore that an equal request has started.
pub(super) async fn start(deps: &BackupDeps, request: &StartCopyRequest) -> Result<CopyInfo> {
    let name = request.namespace.as_str();
    let source = request.source.clone().unwrap_or_default();
    let options = request.options.unwrap_or_default();
    check_request(deps, name, &options)?;
    let existing = find(deps, name).await?;
    if let Some(existing) = &existing
        && options.rehearsal.is_none()
    {
        return continue_restore(deps, existing, &source, options).await;
    }
    let plan = in_storage_time(Plan::resolve(deps, &source, &options)).await?;
    check_callers(deps, &plan, options).await?;
    if let Some(existing) = &existing {
        remove_ended_rehearsal(deps, existing).await?;
    }
    let tested_version = options.rehearsal.and(request.tested_version.clone());
    let wanted = NewCopy {
        id: deps.env.random.uuid().to_string().into(),
        name: name.into(),
        settings: plan.settings,
        copy: NamespaceCopy {
            source: plan.source,
            time: plan.time,
            purpose: match options.rehearsal {
                Some(_) => CopyPurpose::Rehearsal,
                None => CopyPurpose::Restore,
            },
            stage: CopyStage::Filling,
        },
        current_version: tested_version.clone(),
    };
    // The record comes first, because the job starts as soon as the namespace exists.
    let mut progress = load_progress(deps, &wanted.id).await?;
    progress.value = CopyProgress {
        tested_version,
        ..plan.progress
    };
    progress.save().await?;
    match deps.manager.register_copy(&wanted).await {
        Ok(namespace) => describe(&namespace, progress.value),
        // The namespace may have been stored, and then needs its record.
        Err(refusal @ Refusal::Store(_)) => Err(refusal.into()),
        Err(refusal) => progress.delete().await.and(Err(refusal.into())),
    }
}

/// Fails if [`start`] would refuse to restore `source` under this name.
pub(super) async fn check_name(deps: &BackupDeps, name: &str, source: &Source) -> Result<()> {
    check_request(deps, name, &CopyOptions::default())?;
    let existing = find(deps, name).await?;
    existing.map_or(Ok(()), |existing| check_same_restore(&existing, source))
}

pub(super) async fn get(deps: &BackupDeps, name: &str) -> Result<CopyInfo> {
    let namespace = deps.manager.get(&name.into()).await?;
    describe(&namespace, load_progress(deps, &namespace.id).await?.value)
}

pub(super) async fn resume(deps: &BackupDeps, name: &str) -> Result<CopyInfo> {
    let namespace = deps.manager.get(&name.into()).await?;
    if namespace.is_inert_copy() && !namespace.is_filling() {
        await_batch_jobs(deps, &namespace).await?;
    }
    let resumed = deps
        .manager
        .advance_copy(&namespace.id, CopyStage::Resumed)
        .await?;
    describe(&resumed, load_progress(deps, &namespace.id).await?.value)
}

/// A batch job that terminates duplicates would race with their overdue timers.
async fn await_batch_jobs(deps: &BackupDeps, namespace: &Namespace) -> Result<()> {
    let division = format!("TemporalNamespaceDivision = '{}'", batch::DIVISION);
    let filters = [division.as_str(), "ExecutionStatus = 'Running'"];
    let began = Instant::now();
    while let Some(job) = (listing::workflow_ids(deps, namespace, &filters, 1).await?).pop_first() {
        if BATCH_JOBS_WITHIN <= began.elapsed() {
            return Err(Error::Refused(format!(
                "batch job {job} is still running in namespace {}. Repeat the command when it has \
                 finished, or stop it with `temporal batch terminate`",
                namespace.name
            )));
        }
        sleep(POLL_EVERY).await;
    }
    Ok(())
}

/// Only one of a run and its copy may report to their callers.
async fn check_callers(deps: &BackupDeps, plan: &Plan, options: CopyOptions) -> Result<()> {
    if !options.keep_callers {
        return Ok(());
    }
    let original = deps.registry.resolve_id(&plan.source.namespace_id).await?;
    match original.filter(|namespace| !namespace.is_deleted()) {
        Some(original) => Err(Error::Refused(format!(
            "namespace {0} still exists, so its runs would share their callers with the copies. Omit \
             --keep-callers, or restore the workflows with --into {0}",
            original.name
        ))),
        None => Ok(()),
    }
}

/// Describes a copy for the audit log.
pub(super) fn brief(copy: &CopyInfo) -> String {
    let time = times::text(times::from_wire(copy.time));
    let state = copy.state().as_str_name().trim_start_matches("COPY_STATE_");
    format!(
        "copy of {} as of {time}; {}",
        copy.source_namespace,
        state.to_lowercase()
    )
}

fn check_request(deps: &BackupDeps, name: &str, options: &CopyOptions) -> Result<()> {
    let length_max = deps.settings.get_for_namespace(&ID_LENGTH, name);
    let cause = match &options.rehearsal {
        _ if length_max < name.len() => format!("the name exceeds {length_max} bytes"),
        Some(rehearsal) if !(1..=100).contains(&rehearsal.sample_percent) => {
            "the sample must be from 1 to 100 percent".to_owned()
        }
        Some(rehearsal) if !WAIT.contains(&duration_from_proto(rehearsal.wait.as_ref())) => {
            "the wait must be from 1s to 24h".to_owned()
        }
        _ => return Ok(()),
    };
    Err(Error::Refused(cause))
}

async fn find(deps: &BackupDeps, name: &str) -> Result<Option<Arc<Namespace>>> {
    match deps.manager.get(&name.into()).await {
        Err(Refusal::NamespaceNotFound(_)) => Ok(None),
        found => Ok(Some(found?)),
    }
}

/// Fails unless the namespace is a restore of `source` that has not been resumed.
fn check_same_restore(namespace: &Namespace, source: &Source) -> Result<()> {
    let is_restore = namespace.is_inert_copy() && !namespace.is_rehearsal();
    let Some(copy) = namespace.copy.as_ref().filter(|_| is_restore) else {
        return Err(name_taken(namespace));
    };
    let is_same_source = match (&source.kind, &copy.source.backup_uri) {
        (Some(Kind::BackupUri(wanted)), Some(uri)) => canonical_uri(wanted) == canonical_uri(uri),
        (Some(Kind::Namespace(wanted)), None) => wanted == copy.source.name.as_str(),
        _ => false,
    };
    let is_same_time = source.time.is_none() || times::from_wire(source.time) == copy.time;
    if !is_same_source || !is_same_time {
        return Err(Error::Refused(format!(
            "namespace {} is a restore of {} as of {}. Repeat that source and time to continue it, \
             or choose another name",
            namespace.name,
            copy.source
                .backup_uri
                .as_deref()
                .unwrap_or(copy.source.name.as_str()),
            times::text(copy.time)
        )));
    }
    Ok(())
}

async fn continue_restore(
    deps: &BackupDeps,
    namespace: &Namespace,
    source: &Source,
    options: CopyOptions,
) -> Result<CopyInfo> {
    check_same_restore(namespace, source)?;
    let mut record = load_progress(deps, &namespace.id).await?;
    if namespace.is_filling() && record.value.options.is_some() {
        if record
            .value
            .options
            .is_some_and(|it| it.keep_callers != options.keep_callers)
        {
            let text =
                "a restore cannot change --keep-callers; delete the namespace to start again";
            return Err(Error::Refused(text.to_owned()));
        }
        record.value.options = Some(options);
        record.value.failure.clear();
        record.value.end_time = None;
        record.save().await?;
    }
    describe(namespace, record.value)
}

/// A rehearsal is never continued, because its results may be those of another build.
async fn remove_ended_rehearsal(deps: &BackupDeps, namespace: &Namespace) -> Result<()> {
    if !namespace.is_rehearsal() {
        return Err(name_taken(namespace));
    }
    if load_progress(deps, &namespace.id)
        .await?
        .value
        .end_time
        .is_none()
    {
        return Err(Error::Refused(format!(
            "another rehearsal is using the namespace {0}. Choose another name with --as, or end it \
             with `temporal operator namespace delete --namespace {0}`",
            namespace.name
        )));
    }
    let manager = deps
        .manager
        .acting("DeleteNamespace", "its rehearsal has ended");
    manager.delete(&namespace.id, Duration::ZERO).await?;
    Ok(())
}

fn name_taken(namespace: &Namespace) -> Error {
    Error::Refused(format!(
        "namespace {} already exists, and a copy never overwrites one; choose another name with --as",
        namespace.name
    ))
}

fn describe(namespace: &Namespace, progress: CopyProgress) -> Result<CopyInfo> {
    let copy = namespace.copy.as_ref().ok_or_else(|| {
        Error::Refused(format!(
            "namespace {} was not created by a restore",
            namespace.name
        ))
    })?;
    let state = match (copy.stage, copy.purpose) {
        (CopyStage::Resumed, _) => CopyState::Resumed,
        (CopyStage::Filled, CopyPurpose::Restore) => CopyState::Paused,
        _ if !progress.failure.is_empty() => CopyState::Failed,
        (CopyStage::Filling, _) => CopyState::Copying,
        (CopyStage::Filled, _) if progress.end_time.is_some() => CopyState::Rehearsed,
        (CopyStage::Filled, _) => CopyState::Replaying,
    };
    Ok(CopyInfo {
        namespace: namespace.name.to_string(),
        namespace_id: namespace.id.to_string(),
        source_namespace: copy.source.name.to_string(),
        backup_uri: copy.source.backup_uri.clone().unwrap_or_default(),
        time: times::to_wire(copy.time),
        state: state.into(),
        progress: Some(progress),
    })
}
