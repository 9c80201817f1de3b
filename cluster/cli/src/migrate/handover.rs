//! Changes the active cluster. Schedules and deployments go into the journal before the change,
//! and are restored afterwards in whichever cluster is active, so a rollback needs no other path.

use std::{fmt, time::Duration};

use anyhow::{Context, bail, ensure};
use proto_failover::meridian::failover::v1::{
    ListOperationsRequest, Operation, OperationKind, Outcome, StartOperationRequest,
};
use proto_messages::{temporal::api::enums::v1::ReplicationState, time};
use serde_json::json;

use super::{
    definitions, deployments,
    job::Job,
    journal::{Journal, Record},
    replicate, schedules,
    site::{CALL_TIMEOUT, Site},
    system_workflow::SystemWorkflow,
};
use crate::{operations::follow, output};

/// A switchover is refused while Temporal is behind, which is brief unless something is broken.
const REFUSAL_PATIENCE: Duration = Duration::from_secs(30);
/// Longer than the timeout of Temporal's activity that changes the active cluster.
const ACTIVITY_EXPIRY: Duration = Duration::from_secs(15);

/// The handover started and did not take effect.
#[derive(Debug)]
pub(super) struct RolledBack(String);

impl fmt::Display for RolledBack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for RolledBack {}

/// Waits until no handover is in flight and both clusters agree. Returns the active cluster.
pub(super) async fn settled<'a>(job: &Job<'a>) -> anyhow::Result<&'a Site> {
    let what = "both clusters to agree on the active cluster";
    let active = job.wait(what, async || agreed_active(job).await).await?;
    let mut sites = [job.temporal, job.meridian].into_iter();
    let site = sites.find(|site| site.name == active);
    site.with_context(|| format!("the namespace is active in a third cluster, {active}"))
}

async fn agreed_active(job: &Job<'_>) -> anyhow::Result<Option<String>> {
    let replica = job.meridian.namespace(&job.namespace).await?;
    if let Some(info) = replica.as_ref().and_then(|r| r.namespace_info.as_ref()) {
        ensure!(
            info.id == job.namespace_id,
            "Meridian has another namespace named {}. Delete it there first",
            job.namespace
        );
    }
    if workflow(job).has_completed().await?.is_none()
        || (replica.is_some() && is_switchover_running(job).await?)
    {
        return Ok(None);
    }
    let mut views = Vec::new();
    for site in [job.temporal, job.meridian] {
        let described = site.namespace(&job.namespace).await?;
        views.extend(described.and_then(|d| Some((d.failover_version, d.replication_config?))));
    }
    let (_, latest) = views
        .iter()
        .max_by_key(|(version, _)| *version)
        .context("the namespace was deleted")?;
    let active = &latest.active_cluster_name;
    // A cluster that was removed from the namespace receives no further updates.
    let is_shared = |site: &Site| latest.clusters.iter().any(|c| c.cluster_name == site.name);
    let agree = views.iter().all(|(_, view)| {
        view.active_cluster_name == *active && view.state() != ReplicationState::Handover
    });
    Ok((agree || !is_shared(job.temporal)).then(|| active.clone()))
}

pub(super) async fn is_switchover_running(job: &Job<'_>) -> anyhow::Result<bool> {
    let request = ListOperationsRequest {
        namespace: job.namespace.clone(),
        page_size: 10,
        ..Default::default()
    };
    let server = &job.meridian.server;
    let mut client = server.failover();
    let listed = server.within(CALL_TIMEOUT, client.list_operations(request));
    let listed = listed.await.context(server.cannot("list switchovers"))?;
    let mut operations = listed.get_ref().operations.iter();
    Ok(operations.any(|operation| operation.outcome() == Outcome::Running))
}

/// Moves the namespace to the target. Call [`restore`] afterwards, whatever the result.
pub(super) async fn run(job: &Job<'_>) -> anyhow::Result<()> {
    let source = job.source();
    let journal = Journal::read(job, source).await?;
    if journal.source().is_some_and(|name| name != source.name) {
        // The previous handover is unfinished. Its stopped schedules stay in the journal.
        deployments::restore(&journal).await?;
    }
    definitions::copy(job).await?;
    if job.args.back {
        check_switchover(job).await?;
    } else {
        replicate::check_dead_letters(job).await?;
    }
    if journal.source().as_ref() != Some(&source.name) {
        let record = Record {
            source: Some(source.name.clone()),
            ..Default::default()
        };
        journal.append(record).await?;
        job.progress("opened the journal");
    }
    deployments::save(&journal).await?;
    schedules::stop_all(&journal).await?;
    match job.args.back {
        true => switch_over(job).await?,
        false => hand_over(job).await?,
    }
    job.progress(format!("handed over to {}", job.target().name));
    Ok(())
}

/// Restores the journal's contents in the `active` cluster. Returns the ids of the schedules that
/// still wait for a workflow.
pub(super) async fn restore(job: &Job<'_>, active: &Site) -> anyhow::Result<Vec<String>> {
    let journal = Journal::read(job, active).await?;
    let Some(source) = journal.source() else {
        return Ok(Vec::new());
    };
    // A failure of one part must not keep the schedules stopped.
    let first = match source == active.name {
        true => schedules::stop_paused(&journal).await,
        false => deployments::restore(&journal).await,
    };
    let waiting = schedules::resume_all(&journal).await?;
    first?;
    if waiting.is_empty() {
        journal.close().await?;
        job.progress("closed the journal");
    }
    Ok(waiting)
}

fn workflow<'a>(job: &'a Job<'a>) -> SystemWorkflow<'a> {
    SystemWorkflow::new(job, "namespace-handover", &job.namespace_id)
}

async fn hand_over(job: &Job<'_>) -> anyhow::Result<()> {
    let workflow = workflow(job);
    let input = json!({
        "Namespace": job.namespace,
        "RemoteCluster": job.meridian.name,
        "AllowedLaggingSeconds": job.args.max_pause.as_secs(),
        "HandoverTimeoutSeconds": job.args.max_pause.as_secs(),
    });
    workflow.start(&input).await?;
    job.progress("started the handover");
    let what = "Meridian to catch up";
    let ended = async || {
        check_target_responds(job).await?;
        workflow.has_completed().await
    };
    let has_completed = job.wait_at_most(job.args.timeout, what, ended).await?;
    if has_completed.is_none() {
        cancel(job).await?;
    }
    // A run can fail after it has changed the active cluster.
    if has_completed == Some(true) || settled(job).await?.is_meridian() {
        return Ok(());
    }
    let cause = match has_completed {
        Some(_) => workflow.failure().await?,
        None => "Meridian did not catch up within --timeout. Run `meridian replication status`"
            .to_owned(),
    };
    Err(RolledBack(cause).into())
}

/// Returns once Temporal's handover, if there is one, can no longer change the active cluster.
pub(super) async fn cancel(job: &Job<'_>) -> anyhow::Result<()> {
    let workflow = workflow(job);
    let ended = async || workflow.has_completed().await;
    if ended().await?.is_none() {
        workflow.cancel().await?;
        job.wait("Temporal to cancel the handover", ended).await?;
    }
    // A canceled run closes without waiting for its activity.
    if workflow.was_canceled_after("UpdateActiveCluster").await? {
        job.progress("waiting for the canceled handover's last step");
        tokio::time::sleep(ACTIVITY_EXPIRY).await;
    }
    Ok(())
}

/// Ends a wait early if the target is down, because the schedules are stopped meanwhile.
async fn check_target_responds(job: &Job<'_>) -> anyhow::Result<()> {
    job.target().namespace(&job.namespace).await.map(drop)
}

fn switchover_request(job: &Job<'_>) -> StartOperationRequest {
    StartOperationRequest {
        namespace: job.namespace.clone(),
        target_cluster: job.temporal.name.clone(),
        kind: OperationKind::Switchover.into(),
        reason: job.args.global.connect.reason.clone(),
        expected_active_cluster: job.meridian.name.clone(),
        max_pause: Some(time::duration_to_proto(job.args.max_pause)),
        ..Default::default()
    }
}

async fn operate(job: &Job<'_>, request: StartOperationRequest) -> anyhow::Result<Operation> {
    let (server, action) = (&job.meridian.server, "switch over to Temporal");
    let is_dry_run = request.dry_run;
    let operation = follow::run(server, action, request, |_, step| {
        if !is_dry_run {
            job.progress(format!("switchover {}: {}", step.name, step.detail));
        }
    });
    let limit = job
        .args
        .timeout
        .saturating_add(job.args.max_pause + CALL_TIMEOUT);
    let ended = server.within(limit, async { Ok(operation.await) }).await;
    let operation = ended.with_context(|| server.cannot(action))?;
    operation?.with_context(|| server.cannot(action))
}

/// Why Meridian would refuse to switch over to Temporal now.
pub(super) async fn switchover_refusal(job: &Job<'_>) -> anyhow::Result<Option<String>> {
    let request = StartOperationRequest {
        dry_run: true,
        ..switchover_request(job)
    };
    let operation = operate(job, request).await?;
    Ok((operation.outcome() != Outcome::Ready).then_some(operation.detail))
}

/// Fails early, before any schedule is stopped.
async fn check_switchover(job: &Job<'_>) -> anyhow::Result<()> {
    let mut refusal = None;
    job.wait_at_most(REFUSAL_PATIENCE, "Temporal to catch up", async || {
        refusal = switchover_refusal(job).await?;
        Ok(refusal.is_none().then_some(()))
    })
    .await?;
    match refusal {
        Some(reason) => bail!("Temporal cannot take over: {reason}"),
        None => Ok(()),
    }
}

async fn switch_over(job: &Job<'_>) -> anyhow::Result<()> {
    let mut last = Operation::default();
    job.wait_at_most(REFUSAL_PATIENCE, "Temporal to catch up", async || {
        check_target_responds(job).await?;
        last = operate(job, switchover_request(job)).await?;
        Ok((last.outcome() != Outcome::Refused).then_some(()))
    })
    .await?;
    match last.outcome() {
        Outcome::Done | Outcome::Open => Ok(()),
        Outcome::RolledBack => Err(RolledBack(last.detail).into()),
        outcome => {
            let outcome = output::enum_name(outcome.as_str_name(), "OUTCOME_");
            bail!("the switchover ended as {outcome}: {}", last.detail)
        }
    }
}
