//! Keeps a host in step with its cluster's format level: admits the host, raises the level once
//! every host supports a higher one, and stops a host that the level has passed.

use std::time::Duration;

use anyhow::Context;
use cluster_membership::{Contacts, Membership, Roster};
use cluster_runtime::{AnyKey, Key, Settings, TaskKind, Tasks};
use namespaces::Clusters;
use prometheus::IntGauge;
use proto_ids::FormatLevel;
use schema_store::{Atomicity, Store, record};
use tokio::time::{Instant, timeout};

use super::{STOP_WITHIN, context::NodeContext};

static LEVEL_MAX: Key<u32> = Key::new(
    "system.maxFormatLevel",
    0,
    "The highest format level to which the cluster raises itself; 0 means no limit. Set it to the \
     current level before an upgrade to keep a rollback possible. It never lowers the level.",
);

pub(crate) static SETTINGS: &[&dyn AnyKey] = &[&LEVEL_MAX];

const CHECK_EVERY: Duration = Duration::from_secs(5);
/// The deadline for reading the roster, and for a raise.
const STORE_WITHIN: Duration = Duration::from_secs(10);
/// How long every host must have supported a level before it is raised. A stopping host deletes
/// its row first and then drains for up to `STOP_WITHIN`.
const RAISE_AFTER: Duration = STOP_WITHIN.saturating_add(Duration::from_secs(10));

#[derive(Clone)]
struct Follower {
    clusters: Clusters,
    roster: Roster,
    settings: Settings,
    supported: FormatLevel,
    gauge: IntGauge,
}

/// Returns the highest level that a binary may activate under the current settings.
pub(super) fn target(supported: FormatLevel, settings: &Settings) -> FormatLevel {
    let limit = FormatLevel::new(settings.get(&LEVEL_MAX));
    // This binary cannot write the records of level 1.
    limit.map_or(supported, |limit| limit.max(FormatLevel::V2).min(supported))
}

/// Admits this host and starts following the level. Call it before the host serves.
pub(super) async fn start(
    context: &NodeContext,
    membership: &Membership,
    tasks: &Tasks,
) -> anyhow::Result<()> {
    let follower = Follower {
        clusters: context.clusters.clone(),
        roster: context.roster(membership),
        settings: context.settings.clone(),
        supported: context.env.release.format_level,
        gauge: context.metrics.gauge(
            "meridian_format_level",
            "The cluster's active format level.",
        ),
    };
    match &context.contacts {
        Some(contacts) => {
            // Joining only logs a failed announcement, but admission depends on it.
            let announced = contacts
                .announce(membership.me(), membership.rank(&[]))
                .await;
            announced
                .map_err(anyhow::Error::from_boxed)
                .context("announce this host's format level")?;
            let admitted = follower.clusters.admit_host(follower.supported).await;
            admitted.context("join the cluster")?;
        }
        None if follower.is_below_target() => {
            let raised = follower.raise().await;
            raised.context("raise the format level")?;
        }
        None => {}
    }
    if context.store.execution.capabilities().atomicity != Atomicity::Database {
        let allow = allow_buckets(context.clusters.clone(), context.store.clone());
        tasks.spawn(TaskKind::Background, "record-buckets", allow);
    }
    let group = tasks.clone();
    tasks.spawn_restarting(TaskKind::Background, "format-level", move || {
        let (follower, group) = (follower.clone(), group.clone());
        async move {
            let refusal = follower.follow().await;
            group.fail(TaskKind::Server, "format-level", refusal);
        }
    });
    Ok(())
}

/// Returns once the store may use the layout of level 5 for its records.
async fn allow_buckets(clusters: Clusters, store: Store) {
    // The health check reports an unavailable store.
    while clusters.format_level() < FormatLevel::V5
        || record::allow_buckets(store.record.as_ref()).await.is_err()
    {
        tokio::time::sleep(CHECK_EVERY).await;
    }
}

impl Follower {
    /// Returns only if the level has passed this binary, which happens to a host that was frozen
    /// or cut off for long enough to drop out of the roster.
    async fn follow(&self) -> namespaces::Refusal {
        let mut raisable_since = None;
        loop {
            self.gauge.set(self.clusters.format_level().get().into());
            if let Err(refusal) = self.clusters.check_format_level(self.supported) {
                return refusal;
            }
            let is_raisable = self.is_below_target()
                && self.next_level().await > Some(self.clusters.format_level());
            raisable_since = is_raisable.then(|| raisable_since.unwrap_or_else(Instant::now));
            if raisable_since.is_some_and(|since| since.elapsed() >= RAISE_AFTER)
                && let Err(error) = self.raise().await
            {
                tracing::warn!(%error, "cannot raise the format level; retrying");
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    fn is_below_target(&self) -> bool {
        self.clusters.format_level() < target(self.supported, &self.settings)
    }

    /// Returns `None` if a host announces no level or the roster cannot be read.
    async fn next_level(&self) -> Option<FormatLevel> {
        let common = timeout(STORE_WITHIN, self.roster.common_format_level()).await;
        let common = common.ok()?.ok()??;
        Some(target(common, &self.settings))
    }

    /// Abandoning a raise is safe, because its only write is a compare-and-set.
    async fn raise(&self) -> anyhow::Result<()> {
        let raise = self.clusters.raise_format_level(self.next_level());
        let raised = timeout(STORE_WITHIN, raise).await;
        Ok(raised.context("the store did not respond in time")??)
    }
}

#[cfg(test)]
mod tests;
