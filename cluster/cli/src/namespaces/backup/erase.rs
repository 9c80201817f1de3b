//! `meridian namespace backup erase`.

use std::process::ExitCode;

use clap::{Args, builder::NonEmptyStringValueParser};
use cluster_runtime::terminal::counted;
use proto_failover::meridian::backup::v1::{EarlierVersions, EraseWorkflowRequest};
use serde::Serialize;

use crate::{
    GlobalArgs,
    copies::{CALL_TIMEOUT, MESSAGE_TIMEOUT, ProgressLines},
};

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
struct Erased {
    workflow_id: String,
    run_ids: Vec<String>,
    segments_searched: i64,
    segments_rewritten: i64,
    /// Whether the storage keeps the objects as they were before. Unset if it does not report that.
    keeps_earlier_versions: Option<bool>,
}

pub(super) async fn run(args: EraseArgs) -> anyhow::Result<ExitCode> {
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
            keeps_earlier_versions: match erasure.earlier_versions() {
                EarlierVersions::Kept => Some(true),
                EarlierVersions::Gone => Some(false),
                EarlierVersions::Unspecified => None,
            },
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
    let result = match erased.run_ids.len() {
        0 => format!("The backup has no run of {}.", erased.workflow_id),
        runs => format!(
            "Erased {} of {} from {}.",
            counted(runs, "run"),
            erased.workflow_id,
            counted(erased.segments_rewritten, "segment")
        ),
    };
    let caveat = match erased.keeps_earlier_versions {
        Some(true) => Some(
            "The bucket has versioning, so it STILL HAS the earlier versions of rewritten and \
             expired objects. Delete them, or wait until its lock and lifecycle rules remove them.",
        ),
        None => Some(
            "The storage may still have earlier versions of rewritten and expired objects, through \
             versioning or soft delete. It does not report that.",
        ),
        Some(false) => None,
    };
    [result]
        .into_iter()
        .chain(caveat.map(str::to_owned))
        .collect()
}
