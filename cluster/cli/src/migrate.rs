//! `meridian migrate`: moves namespaces from a Temporal cluster to a Meridian cluster, and back.
//!
//! The command keeps no state of its own. Each step reads the two clusters to find what is left to
//! do, so the command can be killed at any point and repeated.

mod definitions;
mod deployments;
mod handover;
mod inspect;
mod inventory;
mod job;
mod journal;
mod outage;
mod probe;
mod replicate;
mod report;
mod schedules;
mod site;
mod system_workflow;

use std::{path::PathBuf, process::ExitCode, time::Duration};

use anyhow::ensure;
use clap::Args;
use proto_messages::temporal::api::{
    enums::v1::NamespaceState, workflowservice::v1::ListNamespacesRequest,
};

use self::{
    inventory::OnMissing,
    job::Job,
    report::{MigrationOutcome, MigrationReport, NamespaceMigration},
    site::Site,
};
use crate::GlobalArgs;

/// A migration.
#[derive(Clone, Debug, Args)]
#[command(mut_arg("address", |address| address
    .long("to")
    .env(None)
    .default_value(None)
    .required(true)
    .help("Address of the Meridian cluster's frontend, as HOST:PORT")))]
pub struct MigrateArgs {
    /// Address of the Temporal cluster's frontend, as HOST:PORT.
    #[arg(long, value_name = "ADDRESS")]
    pub from: String,
    /// Profile with the credentials for --from, if they differ from those for --to.
    #[arg(long, value_name = "PROFILE")]
    pub from_profile: Option<String>,
    /// Namespace to migrate. Can be repeated.
    #[arg(long, short, required_unless_present = "all")]
    pub namespace: Vec<String>,
    /// Migrate every namespace of the Temporal cluster.
    #[arg(long, conflicts_with = "namespace")]
    pub all: bool,
    /// Print the missing settings and what cannot move, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Make Meridian active once the runs are copied, and move the schedules.
    #[arg(long)]
    pub handover: bool,
    /// Make Temporal active again, and move the schedules back.
    #[arg(long, conflicts_with = "handover")]
    pub back: bool,
    /// Export of the runs in Temporal's database; see docs/guides/migrate-from-temporal.md. Without
    /// it, runs that Temporal's visibility store does not list stay behind.
    #[arg(long, value_name = "FILE", conflicts_with = "back")]
    pub inventory: Option<PathBuf>,
    /// Resume a schedule even if the workflow that it started before the move is still running.
    #[arg(long)]
    pub allow_overlap: bool,
    /// Maximum write pause, from 1s to 30s. If the other cluster does not catch up in this time,
    /// the handover is rolled back.
    #[arg(long, default_value = "10s", value_parser = max_pause)]
    pub max_pause: Duration,
    /// Runs that Temporal sends per second during the backfill.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub rate: u32,
    /// How long to wait for any one condition. The backfill has no limit.
    #[arg(long, default_value = "5m", value_parser = proto_ids::duration_argument)]
    pub timeout: Duration,
    /// How to reach the Meridian cluster, and the output format.
    #[command(flatten)]
    pub global: GlobalArgs,
}

/// Temporal's handover takes whole seconds, and at most 30.
fn max_pause(text: &str) -> Result<Duration, String> {
    let pause = proto_ids::duration_argument(text)?;
    match (1..=30).contains(&pause.as_secs()) && pause.subsec_nanos() == 0 {
        true => Ok(pause),
        false => Err("expected whole seconds from 1s to 30s".to_owned()),
    }
}

pub(crate) async fn run(args: MigrateArgs) -> anyhow::Result<ExitCode> {
    let connect = &args.global.connect.with_address_flag("--to");
    let from = match &args.from_profile {
        Some(profile) => connect.with_profile(profile, Some(&args.from)),
        None => connect.at(&args.from),
    };
    let from = from.with_address_flag("--from");
    let open = |connect| Site::open(connect, args.timeout);
    let (temporal, meridian) = match (open(&from).await, open(connect).await) {
        (Ok(temporal), Ok(meridian)) => (temporal, meridian),
        (Ok(site), Err(error)) | (Err(error), Ok(site)) => {
            return outage::run(&args, &site, error).await;
        }
        (Err(error), Err(_)) => return Err(error),
    };
    ensure!(
        !temporal.is_meridian() && meridian.is_meridian(),
        "--from must be a Temporal cluster and --to a Meridian cluster, also with --back. Between \
         Meridian clusters, use `meridian namespace switchover`"
    );
    let mut jobs = Vec::new();
    for name in namespaces(&args, &temporal).await? {
        jobs.push(Job::new(&args, &temporal, &meridian, name).await?);
    }
    let mut report = MigrationReport::new(&args, &[&temporal, &meridian]);
    inspect::clusters(&temporal, &meridian, &mut report).await?;
    let may_change = !args.dry_run && !report.is_blocked();
    // A Nexus endpoint needs its target namespace, so all are replicated before any moves.
    for job in &jobs {
        let mut result = NamespaceMigration::new(&job.namespace);
        if let Err(error) = prepare(job, may_change, &mut result).await {
            result.fail(&error);
        }
        report.namespaces.push(result);
    }
    for (job, result) in jobs.iter().zip(&mut report.namespaces) {
        if may_change && let Err(error) = complete(job, result).await {
            result.fail(&error);
        }
        if may_change && result.outcome == MigrationOutcome::Failed {
            outage::recover(job, result).await;
        }
        result.findings.extend(job.findings.take());
    }
    args.global.output.print(&report, MigrationReport::lines)?;
    Ok(ExitCode::from(report.exit_code()))
}

async fn namespaces(args: &MigrateArgs, site: &Site) -> anyhow::Result<Vec<String>> {
    let mut names = args.namespace.clone();
    let mut request = args.all.then(ListNamespacesRequest::default);
    while let Some(current) = request {
        let page = site.call("list namespaces", current).await?;
        let infos = page.namespaces.into_iter().filter_map(|n| n.namespace_info);
        let registered = infos.filter(|info| info.state() == NamespaceState::Registered);
        let listed = registered.map(|info| info.name);
        names.extend(listed.filter(|name| name != system_workflow::NAMESPACE));
        request = (!page.next_page_token.is_empty()).then(|| ListNamespacesRequest {
            next_page_token: page.next_page_token,
            ..Default::default()
        });
    }
    names.sort();
    names.dedup();
    Ok(names)
}

/// Inspects the namespace and, unless it moves back, copies its runs to Meridian.
async fn prepare(
    job: &Job<'_>,
    may_change: bool,
    result: &mut NamespaceMigration,
) -> anyhow::Result<()> {
    let active = handover::settled(job).await?;
    result.active_cluster = Some(active.name.clone());
    if active.name == job.target().name {
        let described = active.namespace(&job.namespace).await?.unwrap_or_default();
        let has_moved = active.is_meridian()
            || active.info.initial_failover_version < described.failover_version;
        result.outcome = match has_moved {
            true => MigrationOutcome::Moved,
            false => MigrationOutcome::Unchanged,
        };
    } else {
        result.contents = Some(inspect::namespace(job, active).await?);
        if may_change && !job.is_blocked() && !job.args.back {
            replicate::run(job).await?;
            result.outcome = MigrationOutcome::Replicated;
        }
    }
    // Temporal can still send the runs that an earlier handover left behind.
    if !job.args.back {
        let action = if may_change && !job.is_blocked() {
            OnMissing::Copy
        } else {
            OnMissing::Count
        };
        result.inventory = inventory::check(job, action).await?;
        inspect::dropped_fields(job).await;
    }
    if job.is_blocked() {
        result.outcome = MigrationOutcome::Blocked;
    }
    Ok(())
}

/// Hands the namespace over if that was requested. In any case, restores what an earlier command
/// left in the journal.
async fn complete(job: &Job<'_>, result: &mut NamespaceMigration) -> anyhow::Result<()> {
    use MigrationOutcome::{Inspected, Moved, Replicated};
    if result.active_cluster.is_none() {
        return Ok(());
    }
    let mut moved = Ok(());
    if job.wants_handover() && matches!(result.outcome, Inspected | Replicated) {
        result.active_cluster = None;
        moved = handover::run(job).await;
    }
    let restored = async {
        let active = handover::settled(job).await?;
        result.active_cluster = Some(active.name.clone());
        // A namespace that moved earlier keeps its outcome, which may be a failed inventory check.
        if active.name == job.target().name && matches!(result.outcome, Inspected | Replicated) {
            result.outcome = Moved;
        }
        result.waiting_schedules = handover::restore(job, active).await?;
        anyhow::Ok(())
    };
    let restored = restored.await;
    if let Err(error) = moved {
        result.fail(&error);
    }
    restored
}
