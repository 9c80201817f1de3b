//! The evidence on which a move relies: comparisons of the copies, and the status of the active cluster.

use anyhow::{Context, bail};
use proto_failover::meridian::failover::v1::{AutomaticState, Protection};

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

/// Compares every target with the active cluster. Returns `None` if all have every run.
pub(super) async fn gap_in_targets(route: &Route) -> anyhow::Result<Option<Gap>> {
    let (namespace, active) = (&route.namespace, route.active());
    let mut comparisons = Vec::new();
    for name in route
        .wanted
        .targets()
        .iter()
        .filter(|it| **it != active.name)
    {
        let target = route.reading.require(name)?;
        if !(target.copy_of(namespace)).is_some_and(|copy| copy.lists(name)) {
            let state = if target.is_deleting(namespace).await? {
                "is still deleting its earlier copy of"
            } else {
                "has not received"
            };
            bail!(NotYet(format!("{name} {state} {}", namespace.name)));
        }
        comparisons.push(async move { (name, compare(route, &active.name, name).await) });
    }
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
