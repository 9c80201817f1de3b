//! `meridian namespace restore` and `meridian namespace resume`.

use std::process::ExitCode;

use clap::{ArgGroup, Args, builder::NonEmptyStringValueParser};
use cluster_runtime::terminal::{counted, shell_option};
use proto_failover::meridian::backup::v1::{
    CopyInfo, CopyName, CopyOptions, CopyState, PreviewRestoreRequest, RestoreWorkflowsRequest,
    StartCopyRequest, source::Kind,
};
use serde::Serialize;

use super::{
    CALL_TIMEOUT, IncompleteRun, ProgressLines, caveat_lines, copying_line, follow,
    in_place::{self, InPlaceArgs},
    parse_time, preview,
};
use crate::{GlobalArgs, UNKNOWN, output, time_bound::TimeBound};

/// The options of a restore.
#[derive(Clone, Debug, Args)]
#[command(group(ArgGroup::new("source")))]
#[command(group(ArgGroup::new("origin").args(["from", "from_namespace", "into"]).required(true).multiple(true)))]
pub struct RestoreArgs {
    /// URI of the backup: file:///PATH, s3://BUCKET/PATH or gs://BUCKET/PATH. The server reads it.
    #[arg(long, group = "source", value_name = "URI", value_parser = NonEmptyStringValueParser::new())]
    pub from: Option<String>,
    /// Read a namespace of this cluster instead of a backup. Its deleted runs cannot be restored.
    #[arg(long, group = "source", value_name = "NAMESPACE", value_parser = NonEmptyStringValueParser::new())]
    pub from_namespace: Option<String>,
    /// Time to restore, such as 2027-01-03T08:15:30Z, or 10m for ten minutes ago. A time without an
    /// offset is UTC. The default is the latest possible time.
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_time)]
    pub at: Option<TimeBound>,
    /// Name of the new namespace.
    #[arg(long = "as", value_name = "NAME", required_unless_present_any = ["dry_run", "into"], value_parser = NonEmptyStringValueParser::new())]
    pub name: Option<String>,
    /// The workflows that are put back into their own namespace.
    #[command(flatten)]
    pub in_place: InPlaceArgs,
    /// With --as: the original namespace is gone for good, so the restored runs keep their callbacks
    /// and their started Nexus operations.
    #[arg(long, conflicts_with_all = ["into", "from_namespace"])]
    pub keep_callers: bool,
    /// List the runs, and the work that they would repeat. It reads and checks the backup, and
    /// changes nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Continue after a missing or damaged object, and list its runs as incomplete.
    #[arg(long, conflicts_with = "from_namespace")]
    pub skip_damaged: bool,
    /// Maximum number of runs to copy in a second. By default, there is no limit.
    #[arg(long, value_name = "RUNS", conflicts_with = "dry_run", value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: Option<u32>,
    /// The cluster that gets the namespace, and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// Names a restored namespace.
#[derive(Clone, Debug, Args)]
pub struct ResumeArgs {
    /// Name of the restored namespace.
    #[arg(long, short, value_parser = NonEmptyStringValueParser::new())]
    pub namespace: String,
    /// Where and how.
    #[command(flatten)]
    pub global: GlobalArgs,
}

#[derive(Debug, Serialize)]
struct Restored {
    namespace: String,
    source_namespace: String,
    time: String,
    /// `paused` or `resumed`.
    state: String,
    open_runs: i64,
    closed_runs: i64,
    incomplete_runs: i64,
    /// The first of them.
    incomplete: Vec<IncompleteRun>,
    warnings: Vec<String>,
}

pub(crate) async fn run(args: RestoreArgs) -> anyhow::Result<ExitCode> {
    let kind = (args.from.map(Kind::BackupUri)).or(args.from_namespace.map(Kind::Namespace));
    let source = super::source(kind, args.at)?;
    if let Some(namespace) = args.in_place.into.clone() {
        let request = RestoreWorkflowsRequest {
            namespace,
            source: Some(source),
            selection: Some(args.in_place.selection()?),
            dry_run: args.dry_run,
            skip_damaged: args.skip_damaged,
        };
        return in_place::run(&args.global, request).await;
    }
    let server = args.global.connect.connect().await?;
    let namespace = args.name.unwrap_or_default();
    if args.dry_run {
        let request = PreviewRestoreRequest {
            source: Some(source),
            skip_damaged: args.skip_damaged,
            namespace,
            lists_runs: true,
        };
        return preview::run(&server, request, args.global.output).await;
    }
    let request = StartCopyRequest {
        namespace,
        source: Some(source),
        options: Some(CopyOptions {
            skip_damaged: args.skip_damaged,
            runs_per_second: args.rate.unwrap_or(0),
            rehearsal: None,
            keep_callers: args.keep_callers,
        }),
        tested_version: None,
    };
    let started = server
        .within(CALL_TIMEOUT, server.backup().start_copy(request))
        .await;
    let started = started.map_err(|status| server.backup_error("start the restore", status))?;
    let started = started.into_inner();
    if started.state() == CopyState::Copying {
        tell!(
            "restoring {} as of {} into {}; the server continues if you interrupt this command",
            started.source_namespace,
            output::moment(started.time.as_ref()).unwrap_or_default(),
            started.namespace
        );
    }
    let mut lines = ProgressLines::default();
    let copy = follow(&server, started, |copy| lines.show(copying_line(copy))).await?;
    let restored = Restored::from(copy);
    args.global.output.print(&restored, describe)?;
    Ok(ExitCode::from(if restored.incomplete_runs == 0 {
        0
    } else {
        UNKNOWN
    }))
}

pub(crate) async fn resume(args: ResumeArgs) -> anyhow::Result<ExitCode> {
    let server = args.global.connect.connect().await?;
    let namespace = args.namespace;
    let resumed = server
        .within(
            CALL_TIMEOUT,
            server.backup().resume_copy(CopyName { namespace }),
        )
        .await;
    let resumed = resumed.map_err(|status| server.backup_error("resume the namespace", status))?;
    args.global
        .output
        .print(&Restored::from(resumed.into_inner()), |restored| {
            vec![format!(
                "Resumed {}. Its timers fire, and its workers receive tasks.",
                restored.namespace
            )]
        })?;
    Ok(ExitCode::SUCCESS)
}

fn describe(restored: &Restored) -> Vec<String> {
    let mut lines = vec![format!(
        "Restored {} as of {} into {}: {}, {}.",
        restored.source_namespace,
        restored.time,
        restored.namespace,
        counted(restored.open_runs, "open run"),
        counted(restored.closed_runs, "closed run")
    )];
    if restored.open_runs + restored.closed_runs == 0 {
        lines.push("The copy is empty. If the namespace has had runs, check --at.".to_owned());
    }
    lines.extend(caveat_lines(
        &restored.warnings,
        restored.incomplete_runs,
        &restored.incomplete,
    ));
    lines.push(format!(
        "It is paused. Check it, start its workers, and run: meridian namespace resume {}",
        shell_option("--namespace", &restored.namespace)
    ));
    lines
}

impl From<CopyInfo> for Restored {
    fn from(copy: CopyInfo) -> Self {
        let state = output::enum_name(copy.state().as_str_name(), "COPY_STATE_");
        let progress = copy.progress.unwrap_or_default();
        Self {
            namespace: copy.namespace,
            source_namespace: copy.source_namespace,
            time: output::moment(copy.time.as_ref()).unwrap_or_default(),
            state,
            open_runs: progress.open_runs,
            closed_runs: progress.closed_runs,
            incomplete_runs: progress.incomplete_count,
            incomplete: progress.incomplete.into_iter().map(Into::into).collect(),
            warnings: progress.warnings,
        }
    }
}
