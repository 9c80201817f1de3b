//! `meridian namespace backup ...`

use std::{process::ExitCode, time::Duration};

use anyhow::Context;
use clap::{Args, Subcommand, builder::NonEmptyStringValueParser};
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use cluster_runtime::terminal::counted;
use namespaces_keys::{BACKUP_RETENTION, Backup, BackupSetting};
use proto_failover::meridian::backup::v1::{EraseWorkflowRequest, PrepareBackupRequest};
use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo, workflowservice::v1::UpdateNamespaceRequest,
};
use serde::Serialize;

use crate::{
    GlobalArgs,
    connect::Server,
    copies::{CALL_TIMEOUT, MESSAGE_TIMEOUT, ProgressLines},
};

/// Commands on the continuous backup of a namespace.
#[derive(Clone, Debug, Subcommand)]
pub enum BackupCommand {
    /// Start the backup, or change its URI or retention.
    Enable(EnableArgs),
    /// Stop the backup. Its objects stay, and no longer expire.
    Disable(DisableArgs),
    /// Remove every run of one workflow ID from a backup. This cannot be undone.
    ///
    /// Delete the workflow from its namespace first. The audit log records the erasure.
    Erase(EraseArgs),
}

/// The options of a backup.
#[derive(Clone, Debug, Args)]
pub struct EnableArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Where the servers write: file:///PATH, s3://BUCKET/PATH or gs://BUCKET/PATH. Each namespace
    /// needs its own URI.
    #[arg(long, value_name = "URI", value_parser = NonEmptyStringValueParser::new())]
    pub to: String,
    /// How far back the backup can restore, from 1m to 3650d.
    #[arg(long, value_name = "DURATION", default_value = "7d", value_parser = parse_retention)]
    pub retention: Duration,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// Names the namespace whose backup stops.
#[derive(Clone, Debug, Args)]
pub struct DisableArgs {
    /// Namespace name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// Names the workflow to erase.
#[derive(Clone, Debug, Args)]
pub struct EraseArgs {
    /// URI of the backup.
    #[arg(long, value_name = "URI", value_parser = NonEmptyStringValueParser::new())]
    pub from: String,
    /// Workflow ID.
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    pub workflow_id: String,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Serialize)]
struct Configured {
    namespace: String,
    /// Both are unset if the backup is off.
    uri: Option<String>,
    retention_seconds: Option<u64>,
}

#[derive(Debug, Serialize)]
struct Erased {
    workflow_id: String,
    run_ids: Vec<String>,
    segments_searched: i64,
    segments_rewritten: i64,
}

pub(super) async fn run(command: BackupCommand) -> anyhow::Result<ExitCode> {
    match command {
        BackupCommand::Enable(args) => enable(args).await,
        BackupCommand::Disable(args) => disable(args).await,
        BackupCommand::Erase(args) => erase(args).await,
    }
}

fn parse_retention(text: &str) -> Result<Duration, String> {
    let retention = proto_ids::duration_argument(text)?;
    if !BACKUP_RETENTION.contains(&retention) {
        return Err("the retention must be from 1m to 3650d".to_owned());
    }
    Ok(retention)
}

async fn enable(mut args: EnableArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    let request = PrepareBackupRequest {
        namespace: args.namespace.to_string(),
        uri: args.to.clone(),
    };
    let prepared = server
        .within(CALL_TIMEOUT, server.backup().prepare_backup(request))
        .await;
    prepared.map_err(|status| server.backup_error("prepare the backup", status))?;
    let backup = Backup {
        uri: args.to.clone(),
        retention: args.retention,
    };
    store(&server, &args.namespace, BackupSetting::On(backup)).await?;
    let configured = Configured {
        namespace: args.namespace.to_string(),
        uri: Some(args.to.clone()),
        retention_seconds: Some(args.retention.as_secs()),
    };
    args.global.output.print(&configured, |_| {
        vec![format!(
            "The backup of {} to {} is on. `meridian status` shows the times that it can restore.",
            args.namespace, args.to
        )]
    })?;
    Ok(ExitCode::SUCCESS)
}

async fn disable(mut args: DisableArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let server = args.global.connect.connect().await?;
    store(&server, &args.namespace, BackupSetting::Off).await?;
    let configured = Configured {
        namespace: args.namespace.to_string(),
        uri: None,
        retention_seconds: None,
    };
    args.global.output.print(&configured, |_| {
        vec![format!(
            "The backup of {} is off. Whatever it has stored stays until you delete it, and may \
             not have the changes of the last 30 s.",
            args.namespace
        )]
    })?;
    Ok(ExitCode::SUCCESS)
}

async fn store(server: &Server, namespace: &str, setting: BackupSetting) -> anyhow::Result<()> {
    let request = UpdateNamespaceRequest {
        namespace: namespace.to_owned(),
        update_info: Some(UpdateNamespaceInfo {
            data: setting.to_data(),
            ..UpdateNamespaceInfo::default()
        }),
        ..UpdateNamespaceRequest::default()
    };
    let updated = server
        .within(CALL_TIMEOUT, server.workflow().update_namespace(request))
        .await;
    updated.context(server.cannot(&format!("update namespace {namespace}")))?;
    Ok(())
}

async fn erase(args: EraseArgs) -> anyhow::Result<ExitCode> {
    let server = args.global.connect.connect().await?;
    let failed = |status| server.backup_error("erase the workflow", status);
    let request = EraseWorkflowRequest {
        backup_uri: args.from,
        workflow_id: args.workflow_id.clone(),
    };
    let messages = server
        .within(CALL_TIMEOUT, server.backup().erase_workflow(request))
        .await;
    let mut messages = messages.map_err(failed)?.into_inner();
    let mut lines = ProgressLines::default();
    lines.show("erasing; if the backup is running, it first has to reach the present".to_owned());
    while let Some(erasure) = server
        .within(MESSAGE_TIMEOUT, messages.message())
        .await
        .map_err(failed)?
    {
        if !erasure.is_complete {
            let searched = counted(erasure.segments_searched, "segment");
            lines.show(format!(
                "{searched} searched, {} rewritten",
                erasure.segments_rewritten
            ));
            continue;
        }
        let erased = Erased {
            workflow_id: args.workflow_id,
            run_ids: erasure.run_ids,
            segments_searched: erasure.segments_searched,
            segments_rewritten: erasure.segments_rewritten,
        };
        args.global.output.print(&erased, describe_erasure)?;
        return Ok(ExitCode::SUCCESS);
    }
    anyhow::bail!("the server stopped before the erasure was complete; repeat the command")
}

fn describe_erasure(erased: &Erased) -> Vec<String> {
    vec![match erased.run_ids.len() {
        0 => format!("The backup has no run of {}.", erased.workflow_id),
        runs => format!(
            "Erased {} of {} from {}.",
            counted(runs, "run"),
            erased.workflow_id,
            counted(erased.segments_rewritten, "segment")
        ),
    }]
}
