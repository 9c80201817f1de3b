//! The evidence on which a move relies: comparisons of the copies, and the status of the active cluster.

use anyhow::{Context, bail};
use cluster_runtime::terminal::counted;
use proto_failover::meridian::failover::v1::{AutomaticState, Protection};
use proto_replication::meridian::replication::v1::{GetVerificationRequest, Verification};

use crate::{
    completeness::{self, Found},
    grpc_error,
    pair::{moving::route::Route, waiting::NotYet},
};

/// A cluster that is missing runs of another.
pub(super) struct Gap {
    pub missing: i64,
    pub text: String,
}

/// Describes the progress of the targets that the active cluster has not yet copied and verified once.
///
/// Those passes yield to clients. Until they end, each comparison would read all runs at full speed.
pub(super) async fn unverified_targets(route: &Route) -> anyhow::Result<Option<String>> {
    let (targets, server) = (standby_targets(route).await?, &route.active().server);
    let request = GetVerificationRequest {
        namespace: route.namespace.name.clone(),
        local_only: true,
    };
    let response = server.replication().get_verification(request).await;
    let response = response.context(server.cannot("read the verification"))?;
    let results = response.into_inner().verifications;
    let unfinished = targets.into_iter().filter_map(|name| {
        match results.iter().find(|it| it.to_cluster == *name) {
            Some(result) if result.full_pass_time.is_some() => None,
            Some(result) => Some(format!("{name}: {}", pass_progress(result))),
            None => Some(format!("{name}: not started")),
        }
    });
    let texts = Vec::from_iter(unfinished);
    Ok((!texts.is_empty()).then(|| texts.join("; ")))
}

fn pass_progress(result: &Verification) -> String {
    let read = counted(result.pass_checked_runs, "run");
    match (result.pass_checked_runs, result.differing_runs) {
        (0, 0) => grpc_error::reword(&result.detail),
        (_, 0) => format!("{read} verified"),
        (_, sent) => format!("{sent} sent, and {read} read in this pass"),
    }
}

/// Returns the targets that are not active. Fails until each has the namespace's record.
async fn standby_targets(route: &Route) -> anyhow::Result<Vec<&String>> {
    let (namespace, active) = (&route.namespace, route.active());
    let targets = route.wanted.targets().iter();
    let names = Vec::from_iter(targets.filter(|it| **it != active.name));
    for name in &names {
        let target = route.reading.require(name)?;
        if !(target.copy_of(namespace)).is_some_and(|copy| copy.lists(name)) {
            let state = if target.is_deleting(namespace).await? {
                "is still deleting its earlier copy of"
            } else {
                "has not received"
            };
            bail!(NotYet(format!("{name} {state} {}", namespace.name)));
        }
    }
    Ok(names)
}

/// Compares every target with the active cluster. Returns `None` if all have every run.
pub(super) async fn gap_in_targets(route: &Route) -> anyhow::Result<Option<Gap>> {
    let active = &route.active().name;
    let targets = standby_targets(route).await?.into_iter();
    let comparisons = targets.map(|name| async move { (name, compare(route, active, name).await) });
    let mut gaps = Vec::new();
    for (name, found) in futures::future::join_all(comparisons).await {
        let found = found?;
        if !found.is_complete() {
            let progress = found.progress().unwrap_or_else(|| found.brief());
            gaps.push((found.lacking_runs, format!("{name}: {progress}")));
        }
    }
    let (missing, texts): (Vec<_>, Vec<_>) = gaps.into_iter().unzip();
    Ok((!texts.is_empty()).then(|| Gap {
        missing: missing.into_iter().sum(),
        text: texts.join("; "),
    }))
}

/// Fails unless every target has every run, and the namespace has its configured protection.
pub(super) async fn require_safe_targets(route: &Route) -> anyhow::Result<()> {
    if let Some(gap) = gap_in_targets(route).await? {
        bail!(NotYet(gap.text));
    }
    require_protection(route).await
}

/// Fails unless the active cluster has every run of `source`. After a forced failover it may not.
pub(super) async fn require_nothing_left_in(route: &Route, source: &str) -> anyhow::Result<()> {
    let view = route.reading.require(source).with_context(|| {
        format!("cannot compare {source}. If it is lost, remove it with `meridian namespace update --clusters`")
    })?;
    if view.copy_of(&route.namespace).is_none() {
        return Ok(());
    }
    let active = &route.namespace.active;
    let found = compare(route, source, active).await?;
    if !found.is_complete() {
        bail!(NotYet(format!(
            "{source} has runs that {active} is missing ({}); see `meridian verify`",
            found.brief()
        )));
    }
    Ok(())
}

/// Fails if a switchover would leave a gap in the backup.
pub(super) async fn require_backup_followers(route: &Route) -> anyhow::Result<()> {
    let (name, targets) = (&route.namespace.name, route.wanted.targets());
    for target in targets.iter().filter(|_| route.namespace.backup.is_some()) {
        let backups = route.reading.require(target)?.status(name).await?.backups;
        if !backups.iter().any(|backup| backup.can_continue) {
            bail!(NotYet(format!(
                "{target} cannot yet continue the backup without a gap"
            )));
        }
    }
    Ok(())
}

pub(super) async fn require_protection(route: &Route) -> anyhow::Result<()> {
    let (name, active) = (&route.namespace.name, route.active());
    let mut all = active.status(name).await?.namespaces.into_iter();
    let Some(status) = all.find(|it| it.active_cluster == active.name) else {
        bail!(NotYet(format!(
            "{} does not show {name} as active",
            active.name
        )));
    };
    let is_only_suspended = status.current() == Protection::Synchronous
        && (status.automatic.as_ref()).is_some_and(|it| it.state() == AutomaticState::Suspended);
    if !status.is_protected && !is_only_suspended {
        let cause = grpc_error::reword(&status.cause);
        bail!(NotYet(format!(
            "{name} is not protected in {}: {cause}",
            active.name
        )));
    }
    Ok(())
}

async fn compare(route: &Route, from: &str, to: &str) -> anyhow::Result<Found> {
    let request = completeness::question(&route.namespace.name, Some(from), to);
    let found = completeness::ask(&route.reading.require(from)?.server, request, None).await;
    if !found.known {
        bail!(NotYet(format!(
            "cannot compare {to} with {from}: {}",
            found.reason
        )));
    }
    Ok(found)
}
