//! Resumes schedules while one of the two clusters is unreachable.
//!
//! A handover changes the active cluster in its source first. A cluster that reports itself active
//! and has no handover in flight is therefore the only active one, unless an operator forced a
//! failover.

use std::process::ExitCode;

use anyhow::{Context, ensure};
use proto_messages::temporal::api::enums::v1::ReplicationState;

use super::{
    MigrateArgs, handover,
    job::Job,
    report::{MigrationOutcome, MigrationReport, NamespaceMigration},
    site::Site,
};

/// Runs a command that could connect only to `survivor`. `error` is that of the other cluster.
pub(super) async fn run(
    args: &MigrateArgs,
    survivor: &Site,
    error: anyhow::Error,
) -> anyhow::Result<ExitCode> {
    if args.dry_run || !crate::is_unreachable(&error) {
        return Err(error);
    }
    let mut report = MigrationReport::new(args, &[survivor]);
    for name in super::namespaces(args, survivor).await? {
        let described = survivor.namespace(&name).await?;
        if described.is_some_and(|namespace| namespace.is_global_namespace) {
            let mut result = NamespaceMigration::new(&name);
            result.fail(&error);
            // Resuming calls only the survivor, so it can fill both roles.
            let job = Job::new(args, survivor, survivor, name).await?;
            if let Err(error) = resume(&job, survivor, &mut result).await {
                result.fail(&error);
            }
            result.findings = job.findings.take();
            report.namespaces.push(result);
        }
    }
    if report.namespaces.is_empty() {
        return Err(error);
    }
    args.global.output.print(&report, MigrationReport::lines)?;
    Ok(ExitCode::from(report.exit_code()))
}

/// Resumes the schedules of a failed job, if exactly one cluster is down.
pub(super) async fn recover(job: &Job<'_>, result: &mut NamespaceMigration) {
    let survivor = match tokio::join!(job.temporal.is_down(), job.meridian.is_down()) {
        (false, true) => job.temporal,
        (true, false) => job.meridian,
        _ => return,
    };
    if let Err(error) = resume(job, survivor, result).await {
        result.fail(&error);
    }
}

async fn resume(
    job: &Job<'_>,
    survivor: &Site,
    result: &mut NamespaceMigration,
) -> anyhow::Result<()> {
    job.progress(format!("only cluster {} responds", survivor.name));
    result.active_cluster = None;
    if !survivor.is_meridian() {
        handover::cancel(job).await?;
    }
    let check = async || final_active(job, survivor).await;
    let active = job.wait("the handover to end", check).await?;
    result.active_cluster = Some(active.clone());
    ensure!(
        active == survivor.name,
        "schedules that a handover stopped stay stopped, because the active cluster is \
         unreachable. To resume them, repeat the command when cluster {active} responds"
    );
    result.waiting_schedules = handover::restore(job, survivor).await?;
    result.outcome = MigrationOutcome::Incomplete;
    Ok(())
}

/// The active cluster according to `site`; `None` while a handover of `site` can change it.
async fn final_active(job: &Job<'_>, site: &Site) -> anyhow::Result<Option<String>> {
    if site.is_meridian() && handover::is_switchover_running(job).await? {
        return Ok(None);
    }
    let described = site.namespace(&job.namespace).await?;
    let view = described.and_then(|described| described.replication_config);
    let view = view.with_context(|| format!("cluster {} has no such namespace", site.name))?;
    let is_final =
        view.active_cluster_name != site.name || view.state() != ReplicationState::Handover;
    Ok(is_final.then_some(view.active_cluster_name))
}
