//! The operators' calls, on a frontend. Authorization admits only cluster admins to them.

mod control;
mod copies;
mod erase;
mod pages;

use cluster_audit::{Action, Actor};
use cluster_rpc::{origin, status};
use cluster_runtime::TaskKind;
use proto_failover::meridian::backup::v1::{
    BackupControl, ControlBackupRequest, ControlBackupResponse, CopyInfo, CopyName, CopyOptions,
    EraseWorkflowRequest, Erasure, PrepareBackupRequest, PrepareBackupResponse,
    PreviewRestoreRequest, RestorePreview, RestoreWorkflowsRequest, Source, StartCopyRequest,
    WorkflowRestore, source::Kind,
};
use proto_failover_service::meridian::backup::v1::backup_service_server::BackupService;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, codegen::BoxStream};

use crate::{
    copy::{self, Plan},
    deps::BackupDeps,
    error::{Error, Result, in_storage_time},
    in_place,
};

/// Implements `BackupService`.
pub struct Backups(pub BackupDeps);

#[proto_async_impl::async_impl]
impl BackupService for Backups {
    async fn prepare_backup(
        &self,
        request: Request<PrepareBackupRequest>,
    ) -> std::result::Result<Response<PrepareBackupResponse>, Status> {
        let PrepareBackupRequest { namespace, uri } = request.get_ref();
        check_text(&[namespace])?;
        let uri = match uri.as_str() {
            "" => control::last_uri(&self.0, namespace).await?,
            uri => uri.to_owned(),
        };
        check_text(&[&uri])?;
        check_no_secret(&uri)?;
        let action = action("PrepareBackup", namespace, format!("{namespace} to {uri}"));
        let prepare = in_storage_time(control::prepare(&self.0, namespace, &uri));
        let actor = actor(&request);
        let prepared = audited(&self.0, &actor, action, prepare, |_| String::new());
        Ok(Response::new(prepared.await?))
    }

    async fn control_backup(
        &self,
        request: Request<ControlBackupRequest>,
    ) -> std::result::Result<Response<ControlBackupResponse>, Status> {
        let (namespace, control) = (&request.get_ref().namespace, request.get_ref().control());
        check_text(&[namespace])?;
        let what = match control {
            BackupControl::Unspecified => {
                return Err(status::invalid_argument("the request names no control"));
            }
            BackupControl::Flush => "FlushBackup",
            BackupControl::Base => "BeginBackupBase",
            BackupControl::Succeed | BackupControl::Displace => "DeclareBackupSuccessor",
            BackupControl::Expire => "ExpireBackup",
        };
        let action = action(what, namespace, namespace.clone());
        let work = control::run(&self.0, namespace, control);
        let actor = actor(&request);
        let done = audited(&self.0, &actor, action, work, |_| String::new());
        Ok(Response::new(done.await?))
    }

    async fn start_copy(
        &self,
        request: Request<StartCopyRequest>,
    ) -> std::result::Result<Response<CopyInfo>, Status> {
        let message = request.get_ref();
        let source = source_text(message.source.as_ref());
        check_text(&[&message.namespace, source])?;
        check_no_secret(source)?;
        let is_rehearsal = message
            .options
            .is_some_and(|options| options.rehearsal.is_some());
        let what = if is_rehearsal {
            "RehearseNamespace"
        } else {
            "RestoreNamespace"
        };
        let action = action(
            what,
            &message.namespace,
            format!("{} from {source}", message.namespace),
        );
        let start = copies::start(&self.0, message);
        let copy = audited(&self.0, &actor(&request), action, start, copies::brief).await?;
        Ok(Response::new(copy))
    }

    async fn get_copy(
        &self,
        request: Request<CopyName>,
    ) -> std::result::Result<Response<CopyInfo>, Status> {
        let name = &request.get_ref().namespace;
        check_text(&[name])?;
        // A command that follows a copy retries UNAVAILABLE.
        let copy = copies::get(&self.0, name)
            .await
            .map_err(|error| match error {
                Error::Unavailable(text) => status::unavailable(text),
                error => error.into(),
            });
        copy.map(Response::new)
    }

    async fn resume_copy(
        &self,
        request: Request<CopyName>,
    ) -> std::result::Result<Response<CopyInfo>, Status> {
        let name = &request.get_ref().namespace;
        check_text(&[name])?;
        let action = action("ResumeNamespace", name, name.clone());
        let resume = copies::resume(&self.0, name);
        let copy = audited(&self.0, &actor(&request), action, resume, copies::brief).await?;
        Ok(Response::new(copy))
    }

    async fn preview_restore(
        &self,
        request: Request<PreviewRestoreRequest>,
    ) -> std::result::Result<Response<BoxStream<RestorePreview>>, Status> {
        let message = request.into_inner();
        check_text(&[source_text(message.source.as_ref())])?;
        let options = CopyOptions {
            skip_damaged: message.skip_damaged,
            ..CopyOptions::default()
        };
        let source = message.source.unwrap_or_default();
        if !message.namespace.is_empty() {
            check_text(&[&message.namespace])?;
            copies::check_name(&self.0, &message.namespace, &source).await?;
        }
        let plan = in_storage_time(Plan::resolve(&self.0, &source, &options)).await?;
        let (sender, receiver) = mpsc::channel(1);
        let deps = self.0.clone();
        self.0
            .tasks
            .spawn(TaskKind::Stream, "preview-restore", async move {
                // A slow caller misses some progress, but not the result.
                let report = |fraction| {
                    let _ = sender.try_send(Ok(RestorePreview {
                        fraction,
                        ..RestorePreview::default()
                    }));
                };
                tokio::select! {
                    biased;
                    () = sender.closed() => {}
                    preview = copy::preview(&deps, plan, report) => {
                        let preview = preview.map(|(counts, runs)| {
                            (counts, if message.lists_runs { runs } else { Vec::new() })
                        });
                        let page = |runs| RestorePreview { fraction: 1.0, runs, ..RestorePreview::default() };
                        pages::send(&sender, preview, page).await;
                    }
                }
            });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }

    async fn restore_workflows(
        &self,
        request: Request<RestoreWorkflowsRequest>,
    ) -> std::result::Result<Response<BoxStream<WorkflowRestore>>, Status> {
        let actor = actor(&request);
        let message = request.into_inner();
        check_text(&[&message.namespace])?;
        check_no_secret(source_text(message.source.as_ref()))?;
        let (sender, receiver) = mpsc::channel(1);
        let deps = self.0.clone();
        // It continues without its caller, so that no family of workflows stays half restored.
        self.0
            .tasks
            .spawn(TaskKind::Stream, "restore-workflows", async move {
                let report = |progress: WorkflowRestore| {
                    let _ = sender.try_send(Ok(progress));
                };
                let restore = Box::pin(in_place::restore(&deps, &message, &actor, &report));
                let restored = if message.dry_run {
                    restore.await
                } else {
                    let target = in_place::describe_request(&message);
                    let action = action("RestoreWorkflows", &message.namespace, target);
                    audited(&deps, &actor, action, restore, |(_, all)| {
                        in_place::brief(all)
                    })
                    .await
                };
                let page = |workflows| WorkflowRestore {
                    workflows,
                    ..WorkflowRestore::default()
                };
                pages::send(&sender, restored, page).await;
            });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }

    async fn erase_workflow(
        &self,
        request: Request<EraseWorkflowRequest>,
    ) -> std::result::Result<Response<BoxStream<Erasure>>, Status> {
        let actor = actor(&request);
        let EraseWorkflowRequest {
            backup_uri: uri,
            workflow_id,
        } = request.into_inner();
        check_text(&[&uri, &workflow_id])?;
        check_no_secret(&uri)?;
        let (sender, receiver) = mpsc::channel(1);
        let deps = self.0.clone();
        // It continues without its caller, so that the audit log gets its result.
        self.0
            .tasks
            .spawn(TaskKind::Stream, "erase-workflow", async move {
                let report = |progress: &Erasure| {
                    let _ = sender.try_send(Ok(progress.clone()));
                };
                let action = action(
                    "EraseWorkflowFromBackup",
                    "",
                    format!("{workflow_id} in {uri}"),
                );
                let erase = erase::erase(&deps, &uri, &workflow_id, &report);
                let brief = |done: &Erasure| format!("runs erased: {}", done.run_ids.len());
                let erased = audited(&deps, &actor, action, erase, brief).await;
                let _ = sender.send(erased.map_err(Status::from)).await;
            });
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }
}

/// Refuses a URI with credentials or a signed query before the audit log gets it.
fn check_no_secret(uri: &str) -> std::result::Result<(), Status> {
    let rest = uri.split_once("://").map_or("", |(_, rest)| rest);
    let has_credentials = rest.split_once('@').is_some_and(|(user, _)| {
        !user.starts_with('/') && (user.contains(':') || !user.contains('/'))
    });
    if has_credentials || rest.contains('?') {
        return Err(status::invalid_argument(
            "a backup's URI must not contain credentials or a query; the servers' own credentials \
             are used",
        ));
    }
    Ok(())
}

/// Records an action before it starts, and then its result.
async fn audited<T>(
    deps: &BackupDeps,
    actor: &Actor,
    action: Action,
    work: impl Future<Output = Result<T>>,
    brief: impl FnOnce(&T) -> String,
) -> Result<T> {
    let begun = deps.audit.begin(actor, action).await?;
    let result = work.await;
    let failure = result.as_ref().err().map(ToString::to_string);
    let after = result.as_ref().map(brief).unwrap_or_default();
    deps.audit.end(begun, failure.as_deref(), after).await;
    result
}

fn actor<T>(request: &Request<T>) -> Actor {
    origin::actor(request.metadata(), request.extensions())
}

fn action(what: &str, namespace: &str, target: String) -> Action {
    Action {
        what: what.to_owned(),
        namespace: namespace.to_owned(),
        target,
        before: String::new(),
    }
}

fn source_text(source: Option<&Source>) -> &str {
    match source.and_then(|source| source.kind.as_ref()) {
        Some(Kind::BackupUri(text) | Kind::Namespace(text)) => text,
        None => "",
    }
}

/// No store takes a NUL character.
fn check_text(texts: &[&str]) -> std::result::Result<(), Status> {
    if texts
        .iter()
        .any(|text| text.is_empty() || text.contains('\0'))
    {
        return Err(status::invalid_argument(
            "a namespace, URI or workflow ID is empty or contains a NUL character",
        ));
    }
    Ok(())
}
