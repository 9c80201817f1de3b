//! `meridian drill rehearse`: starts a rehearsal, follows it, and removes its copy.

mod report;

use std::{process::ExitCode, time::Duration};

use clap::{Args, builder::NonEmptyStringValueParser};
use cluster_cli_connection::{DEFAULT_NAMESPACE, Flag};
use cluster_runtime::terminal;
use proto_failover::meridian::backup::v1::{
    CopyInfo, CopyOptions, CopyState, RehearsalOptions, StartCopyRequest, source::Kind,
};
use proto_messages::{
    temporal::api::{
        deployment::v1::WorkerDeploymentVersion, operatorservice::v1::DeleteNamespaceRequest,
    },
    time::duration_to_proto,
};
use tonic::Code;

use self::report::Report;
use super::{CALL_TIMEOUT, ProgressLines, copying_line, follow, parse_time};
use crate::{GlobalArgs, connect::Server, inside, output, time_bound::TimeBound};

/// The exit code of every drill that could not run.
const COULD_NOT_RUN: u8 = 2;

/// The options of a rehearsal.
#[derive(Clone, Debug, Args)]
pub struct RehearseArgs {
    /// Namespace whose open runs are copied. With --from, it only gives the copy its default name.
    #[arg(long, short, env = "TEMPORAL_NAMESPACE", default_value = DEFAULT_NAMESPACE)]
    pub namespace: Flag,
    /// Copy the runs from this backup, which tests the backup too.
    #[arg(long, value_name = "URI", value_parser = NonEmptyStringValueParser::new())]
    pub from: Option<String>,
    /// With --from: the time to restore, such as 2027-01-03T08:15:30Z. The default is the latest.
    #[arg(long, value_name = "TIME", requires = "from", allow_hyphen_values = true, value_parser = parse_time)]
    pub at: Option<TimeBound>,
    /// Name of the copy, to which the test workers connect. The default is NAMESPACE-rehearsal.
    #[arg(long = "as", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub name: Option<String>,
    /// With Worker Versioning: the version that gets all tasks of its deployment in the copy. Runs
    /// that are pinned to another version are skipped.
    #[arg(long, value_name = "DEPLOYMENT:BUILD_ID", value_parser = parse_version)]
    pub build: Option<WorkerDeploymentVersion>,
    /// Share of the open runs to copy, from 1% to 100%. Every workflow type gets at least one run.
    #[arg(long, value_name = "PERCENT", default_value = "100%", value_parser = parse_percent)]
    pub sample: u32,
    /// End the rehearsal when no run has had a result for this long.
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = proto_ids::duration_argument)]
    pub wait: Duration,
    /// Maximum number of runs to copy in a second.
    #[arg(long, value_name = "RUNS", default_value_t = 200, value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: u32,
    /// Allow a copy in the namespace's active cluster.
    #[arg(long, conflicts_with = "from")]
    pub in_active_cluster: bool,
    /// The standby, and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// Runs a rehearsal, and returns a drill's exit code.
pub async fn rehearse(args: RehearseArgs) -> ExitCode {
    Box::pin(run(args)).await.unwrap_or_else(|error| {
        output::fail(
            &output::explain(&error),
            None,
            COULD_NOT_RUN,
            terminal::escape,
        )
    })
}

async fn run(mut args: RehearseArgs) -> anyhow::Result<ExitCode> {
    args.global.connect.resolve_namespace(&mut args.namespace)?;
    let kind = match &args.from {
        Some(uri) => Kind::BackupUri(uri.clone()),
        None => Kind::Namespace(args.namespace.to_string()),
    };
    let has_build = args.build.is_some();
    let request = StartCopyRequest {
        namespace: (args.name).unwrap_or_else(|| format!("{}-rehearsal", args.namespace)),
        source: Some(super::source(Some(kind), args.at)?),
        options: Some(CopyOptions {
            skip_damaged: false,
            keep_callers: false,
            runs_per_second: args.rate,
            rehearsal: Some(RehearsalOptions {
                sample_percent: args.sample,
                wait: Some(duration_to_proto(args.wait)),
                in_active_cluster: args.in_active_cluster,
            }),
        }),
        tested_version: args.build,
    };
    if args.global.connect.reason.is_empty() {
        // In the audit log, it tells the removal of the copy from the deletion of a real namespace.
        "rehearsal".clone_into(&mut args.global.connect.reason);
    }
    let server = args.global.connect.connect().await?;
    let started = server
        .within(CALL_TIMEOUT, server.backup().start_copy(request))
        .await;
    let started = started.map_err(|status| server.backup_error("start the rehearsal", status))?;
    let started = started.into_inner();
    // An older server ignores the field, and would test another build.
    if has_build
        && started
            .progress
            .as_ref()
            .is_none_or(|it| it.tested_version.is_none())
    {
        remove(&server, &started).await;
        anyhow::bail!("--build needs Meridian 0.7.0 or later on the server");
    }
    tell!(
        "copying the open runs of {}; start your test workers for the namespace {} at {}",
        started.source_namespace,
        started.namespace,
        server.address()
    );
    let mut lines = ProgressLines::default();
    let show = |copy: &CopyInfo| lines.show(progress_line(copy));
    let ended = tokio::select! {
        biased;
        ended = follow(&server, started.clone(), show) => ended,
        _ = tokio::signal::ctrl_c(), if !inside::is_inside() => Err(anyhow::anyhow!("interrupted")),
    };
    remove(&server, &started).await;
    let report = Report::from(ended?);
    args.global.output.print(&report, report::lines)?;
    Ok(ExitCode::from(report.exit_code()))
}

fn progress_line(copy: &CopyInfo) -> String {
    let report = copy
        .progress
        .as_ref()
        .and_then(|progress| progress.report.as_ref());
    match report.filter(|_| copy.state() == CopyState::Replaying) {
        Some(report) => report::progress_line(report),
        None => copying_line(copy),
    }
}

/// The server removes the copy later if this fails.
async fn remove(server: &Server, copy: &CopyInfo) {
    let request = DeleteNamespaceRequest {
        namespace_id: copy.namespace_id.clone(),
        namespace_delete_delay: Some(prost_types::Duration::default()),
        ..DeleteNamespaceRequest::default()
    };
    let mut operator = server.operator();
    match server
        .within(CALL_TIMEOUT, operator.delete_namespace(request))
        .await
    {
        Ok(_) => {}
        // It is gone already.
        Err(status) if status.code() == Code::InvalidArgument => {}
        Err(status) => tell!(
            "warning: cannot remove the namespace {} ({}); the server removes it when the rehearsal ends",
            copy.namespace,
            status.message()
        ),
    }
}

/// A deployment's name contains neither separator.
fn parse_version(text: &str) -> Result<WorkerDeploymentVersion, &'static str> {
    match text.split_once([':', '.']) {
        Some((name, build_id)) if !name.is_empty() && !build_id.is_empty() => {
            Ok(WorkerDeploymentVersion {
                deployment_name: name.to_owned(),
                build_id: build_id.to_owned(),
            })
        }
        _ => Err("expected a Worker Deployment's name and a build ID, such as orders:v42"),
    }
}

/// The sign is required, so that a number is not taken for a count of runs.
fn parse_percent(text: &str) -> Result<u32, &'static str> {
    let percent = text
        .strip_suffix('%')
        .and_then(|number| number.parse().ok());
    let percent = percent.filter(|percent| (1..=100).contains(percent));
    percent.ok_or("expected a share from 1% to 100%, such as 10%")
}
