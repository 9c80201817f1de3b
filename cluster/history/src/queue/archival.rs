//! Archives closed runs, and keeps each run until its archive is verified.
//!
//! Queue tasks never call the archive. A close task and a retention task each add an entry to the
//! backlog and finish. The shard's owner drains the backlog, and deletes the expired runs. Active
//! and standby clusters do the same, because each deletes its own copy.

mod drain;
mod run;

use cluster_archive::{Backlog, LiveArchives, Trigger};
use cluster_runtime::{Metrics, Settings, TaskKind, Tasks};
use cluster_shard::{Outcome, Shard, Shards};
use namespaces::Registry;
use proto_ids::RunKey;

use super::outcome::{LATER, after_read};
use crate::metrics::ArchivalMeters;

/// The archival of one history host.
#[derive(Clone)]
pub struct Archiver {
    archives: LiveArchives,
    backlog: Backlog,
    registry: Registry,
    settings: Settings,
    meters: ArchivalMeters,
}

impl Archiver {
    /// Starts draining the backlog of `shards`.
    pub fn start(
        archives: LiveArchives,
        backlog: Backlog,
        registry: Registry,
        shards: Shards,
        settings: Settings,
        metrics: &Metrics,
        tasks: &Tasks,
    ) -> Self {
        let archiver = Self {
            archives,
            backlog,
            registry,
            settings,
            meters: ArchivalMeters::new(metrics),
        };
        let draining = archiver.clone();
        tasks.spawn_restarting(TaskKind::Background, "archiver", move || {
            draining.clone().drain(shards.clone())
        });
        archiver
    }

    /// Adds the run to the backlog and returns the outcome of the calling task. Returns `None` if
    /// the run is not one to archive.
    pub(super) async fn enqueue(
        &self,
        shard: &Shard,
        key: &RunKey,
        trigger: Trigger,
    ) -> Option<Outcome> {
        let namespace = self.registry.by_id(&key.namespace_id)?;
        if !cluster_archive::is_requested(&namespace.archival) {
            return None;
        }
        Box::pin(self.add(shard, key, trigger)).await
    }

    async fn add(&self, shard: &Shard, key: &RunKey, trigger: Trigger) -> Option<Outcome> {
        let version = match shard
            .read(key, |ms| run::is_archivable(ms).then(|| ms.last_version()))
            .await
        {
            Ok(version) => version?,
            Err(error) => return Some(after_read(error)),
        };
        Some(
            match self.backlog.add(shard.id(), key, trigger, version).await {
                Ok(()) => Outcome::Done,
                Err(error) => {
                    tracing::debug!(run = %key, %error, "cannot add a run to the archival backlog; retrying");
                    Outcome::Retry(LATER)
                }
            },
        )
    }
}
