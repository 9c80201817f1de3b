//! The visibility store that the services use in place of the configured ones.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use cluster_runtime::{Metrics, Settings};
use futures::future::join_all;
use prometheus::IntGaugeVec;
use proto_ids::{NamespaceId, RunId, ShardId};
use schema_store::{
    Store, StoreError,
    visibility::{
        VisibilityCount, VisibilityPage, VisibilityRecord, VisibilityStore, VisibilityWrite,
        query::Query,
    },
};
use tokio::sync::Notify;

use crate::{
    ledger::{Ledger, REFRESH_EVERY},
    orphans::Orphans,
    progress::{Progress, Step},
    settings::{READ_SECONDARY, WRITING_MODE, WritingMode},
};

/// The owner of this shard does the work that concerns a whole store.
const FIRST_SHARD: ShardId = ShardId::new(1);

/// A visibility store with the name under which its progress is recorded.
#[derive(Clone)]
pub struct NamedStore {
    /// The same on every host, whether the store is the primary or the secondary.
    pub name: String,
    /// The store.
    pub store: Arc<dyn VisibilityStore>,
}

/// Routes to one or two stores.
///
/// A host with one store needs it too: it marks the stores of other or earlier configurations as
/// stale whenever it acquires a shard.
pub struct DualVisibility {
    main: Store,
    primary: NamedStore,
    secondary: Option<NamedStore>,
    shard_count: i32,
    ledger: Ledger,
    settings: Settings,
    steps_left: IntGaugeVec,
    /// Wakes the first shard, which removes the rows of lost runs.
    runs_lost: Notify,
}

/// Where writes go at the moment.
struct Route<'a> {
    written: Vec<&'a NamedStore>,
    omitted: Option<&'a NamedStore>,
}

impl DualVisibility {
    /// Combines the stores. `main` has the runs, and keeps the progress.
    pub async fn open(
        main: Store,
        primary: NamedStore,
        secondary: Option<NamedStore>,
        shard_count: i32,
        settings: Settings,
        metrics: &Metrics,
    ) -> Result<Self, StoreError> {
        let shards = shard_count as usize;
        let ledger = Ledger::new(main.record.clone(), shards);
        let mut initial = Progress::complete(shards);
        if !ledger.snapshot().await?.is_empty() {
            // The cluster has been writing to another store.
            initial.invalidate();
        }
        ledger.register(&primary.name, initial).await?;
        if let Some(secondary) = &secondary {
            ledger
                .register(&secondary.name, Progress::empty(shards))
                .await?;
        }
        let steps_left = metrics.gauges(
            "meridian_visibility_fill_remaining",
            "With dual visibility, the shards that are incomplete in a store, plus 1 while it may have rows of deleted runs.",
            &["store"],
        );
        Ok(Self {
            main,
            primary,
            secondary,
            shard_count,
            ledger,
            settings,
            steps_left,
            runs_lost: Notify::new(),
        })
    }

    /// A store without recorded progress has never missed a write.
    async fn holds(
        &self,
        store: &NamedStore,
        condition: impl Fn(&Progress) -> bool,
    ) -> Result<bool, StoreError> {
        let snapshot = self.ledger.snapshot().await?;
        Ok(snapshot.get(&store.name).is_none_or(condition))
    }

    async fn is_complete(&self, store: &NamedStore) -> Result<bool, StoreError> {
        let snapshot = self.ledger.snapshot().await?;
        let left = snapshot.get(&store.name).map_or(0, Progress::steps_left);
        self.steps_left
            .with_label_values(&[&store.name])
            .set(left as i64);
        Ok(left == 0)
    }

    /// Follows the writing mode, but never omits the store that reads depend on.
    async fn route(&self) -> Result<Route<'_>, StoreError> {
        let primary = &self.primary;
        let Some(secondary) = &self.secondary else {
            return Ok(Route {
                written: vec![primary],
                omitted: None,
            });
        };
        let complete = (
            self.is_complete(primary).await?,
            self.is_complete(secondary).await?,
        );
        let (written, omitted) = match (self.settings.get(&WRITING_MODE), complete) {
            (WritingMode::Off, (true, _) | (_, false)) => (vec![primary], Some(secondary)),
            (WritingMode::On, (_, true)) => (vec![secondary], Some(primary)),
            _ => (vec![primary, secondary], None),
        };
        Ok(Route { written, omitted })
    }

    async fn reader(&self, namespace_id: &NamespaceId) -> Result<&dyn VisibilityStore, StoreError> {
        let route = self.route().await?;
        let [primary, secondary] = route.written[..] else {
            return Ok(&*route.written[0].store);
        };
        let reads_secondary = self.is_complete(secondary).await?
            && (!self.is_complete(primary).await? || self.prefers_secondary(namespace_id).await?);
        Ok(match reads_secondary {
            true => &*secondary.store,
            false => &*primary.store,
        })
    }

    async fn prefers_secondary(&self, namespace_id: &NamespaceId) -> Result<bool, StoreError> {
        let namespace = self.main.namespace.namespace_get(namespace_id).await?;
        let name = namespace.as_ref().map_or("", |found| found.name.as_str());
        Ok(self.settings.get_for_namespace(&READ_SECONDARY, name))
    }

    async fn invalidate_unconfigured(&self) -> Result<(), StoreError> {
        for name in self.ledger.snapshot().await?.keys() {
            if self
                .secondary
                .iter()
                .chain([&self.primary])
                .all(|own| own.name != *name)
            {
                self.ledger.update(name, Progress::invalidate).await?;
            }
        }
        Ok(())
    }

    /// Returns the written stores that are missing rows of the shard. A store's own mark detects
    /// that it was emptied.
    async fn incomplete(&self, shard: ShardId) -> Result<Vec<&NamedStore>, StoreError> {
        let mut incomplete = Vec::new();
        for target in self.route().await?.written {
            if !(self
                .holds(target, |progress| progress.is_done(Step::Fill(shard)))
                .await?
                && target.store.visibility_is_complete(shard).await?)
            {
                incomplete.push(target);
            }
        }
        Ok(incomplete)
    }

    /// Returns when a written store has missed writes or was emptied.
    async fn await_stale(&self, shard: ShardId) -> Result<(), StoreError> {
        loop {
            for target in self.route().await?.written {
                if !self
                    .holds(target, |progress| progress.is_done(Step::Fill(shard)))
                    .await?
                {
                    return Ok(());
                }
                if shard == FIRST_SHARD {
                    if !target.store.visibility_is_complete(shard).await? {
                        self.ledger
                            .update(&target.name, Progress::invalidate)
                            .await?;
                    }
                    self.remove_orphans(target).await?;
                }
            }
            if self.secondary.is_none() && self.holds(&self.primary, Progress::is_complete).await? {
                match shard == FIRST_SHARD {
                    true => self.runs_lost.notified().await,
                    false => std::future::pending().await,
                }
            }
            tokio::time::sleep(REFRESH_EVERY).await;
        }
    }

    /// This is the last step: only then does every shard's owner send its deletions to the store.
    async fn remove_orphans(&self, target: &NamedStore) -> Result<(), StoreError> {
        let step = Step::RemoveOrphans;
        if self
            .holds(target, |progress| {
                progress.is_done(step) || 1 < progress.steps_left()
            })
            .await?
        {
            return Ok(());
        }
        self.ledger
            .update(&target.name, |progress| progress.begin(step))
            .await?;
        let orphans = Orphans {
            main: &self.main,
            visibility: &*target.store,
            shard_count: self.shard_count,
        };
        orphans.remove().await?;
        self.ledger
            .update(&target.name, |progress| progress.finish(step))
            .await
    }
}

#[async_trait]
impl VisibilityStore for DualVisibility {
    async fn visibility_write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        let route = self.route().await?;
        if let Some(omitted) = route.omitted {
            self.ledger
                .update(&omitted.name, Progress::invalidate)
                .await?;
        }
        let copies = std::iter::repeat_n(writes, route.written.len());
        let calls: Vec<_> = route
            .written
            .iter()
            .zip(copies)
            .map(|(target, writes)| target.store.visibility_write(writes))
            .collect();
        // A failing store does not cancel the other store's write.
        join_all(calls).await.into_iter().collect()
    }

    async fn visibility_list(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
        page_size: usize,
        after: Option<Bytes>,
    ) -> Result<VisibilityPage, StoreError> {
        let reader = self.reader(namespace_id).await?;
        reader
            .visibility_list(namespace_id, query, page_size, after)
            .await
    }

    async fn visibility_count(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
    ) -> Result<VisibilityCount, StoreError> {
        let reader = self.reader(namespace_id).await?;
        reader.visibility_count(namespace_id, query).await
    }

    async fn visibility_get(
        &self,
        namespace_id: &NamespaceId,
        run_id: &RunId,
    ) -> Result<Option<VisibilityRecord>, StoreError> {
        let reader = self.reader(namespace_id).await?;
        reader.visibility_get(namespace_id, run_id).await
    }

    async fn visibility_is_complete(&self, shard: ShardId) -> Result<bool, StoreError> {
        Ok(self.incomplete(shard).await?.is_empty())
    }

    async fn visibility_set_complete(&self, shard: ShardId) -> Result<(), StoreError> {
        for target in self.route().await?.written {
            target.store.visibility_set_complete(shard).await?;
            self.ledger
                .update(&target.name, |progress| progress.finish(Step::Fill(shard)))
                .await?;
        }
        Ok(())
    }

    async fn visibility_refresh(&self) -> Result<(), StoreError> {
        for target in self.route().await?.written {
            target.store.visibility_refresh().await?;
        }
        Ok(())
    }

    async fn visibility_clear(&self) -> Result<(), StoreError> {
        for target in self.secondary.iter().chain([&self.primary]) {
            target.store.visibility_clear().await?;
        }
        Ok(())
    }

    async fn visibility_note_lost_runs(&self) -> Result<(), StoreError> {
        for target in self.secondary.iter().chain([&self.primary]) {
            // Rows in the main database went back in time with their runs.
            if !Arc::ptr_eq(&target.store, &self.main.visibility) {
                let repeat = |progress: &mut Progress| progress.repeat(Step::RemoveOrphans);
                self.ledger.update(&target.name, repeat).await?;
            }
        }
        self.runs_lost.notify_one();
        Ok(())
    }

    async fn visibility_await_refill(&self, shard: ShardId) -> Result<(), StoreError> {
        self.invalidate_unconfigured().await?;
        let mut incomplete = self.incomplete(shard).await?;
        while incomplete.is_empty() {
            self.await_stale(shard).await?;
            incomplete = self.incomplete(shard).await?;
        }
        // Saves a new cluster two writes for each shard. Reads have no other store to choose.
        if self.secondary.is_none() && self.holds(&self.primary, Progress::is_complete).await? {
            return Ok(());
        }
        for target in incomplete {
            self.ledger
                .update(&target.name, |progress| progress.begin(Step::Fill(shard)))
                .await?;
        }
        Ok(())
    }
}
