//! Drains the archival backlog. Namespaces proceed independently, and a pass continues after a run
//! that fails, so neither a broken archive nor a bad run blocks the others.

use std::{collections::BTreeSet, time::Duration};

use anyhow::bail;
use cluster_archive::{Backlog, BacklogEntry, Trigger};
use cluster_core::MutableState;
use cluster_shard::{Outcome, ReadError, Shard, Shards};
use futures::{StreamExt, stream, stream::FuturesUnordered};
use namespaces::Namespace;
use proto_ids::NamespaceId;
use schema_store::StoreError;
use tokio::sync::Semaphore;

use super::{Archiver, run::ClosedRun};
use crate::{
    queue::transfer::delete::{Cause, remove},
    settings::ARCHIVAL_CONCURRENCY,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a page of the backlog in which every run failed.
const BACKOFF: Duration = Duration::from_secs(5);
/// Bounds the histories in memory, for each namespace on each host.
const BUFFERED_BYTES_MAX: usize = 64 << 20;
const PAGE_MAX: usize = 4_096;

impl Archiver {
    pub(super) async fn drain(self, shards: Shards) {
        cluster_archive::until_in_use(&self.registry).await;
        let poll = || async {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.backlog.namespaces().await
        };
        let mut polled = Box::pin(poll());
        let (mut passes, mut in_progress) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            tokio::select! {
                biased;
                Some(id) = passes.next() => drop(in_progress.take(&id)),
                found = &mut polled => {
                    polled.set(poll());
                    // The store reports its own outages.
                    let new = found.into_iter().flatten().filter(|id| in_progress.insert(id.clone()));
                    passes.extend(new.map(|id| self.pass(&shards, id)));
                }
            }
        }
    }

    async fn pass(&self, shards: &Shards, id: NamespaceId) -> NamespaceId {
        if let Err(error) = self.attempt_all(shards, &id).await {
            tracing::debug!(namespace = %id, %error, "cannot drain the archival backlog; retrying");
        }
        id
    }

    async fn attempt_all(&self, shards: &Shards, id: &NamespaceId) -> Result<(), StoreError> {
        let (mut after, mut size) = (None, Backlog::FIRST_PAGE);
        let memory = Semaphore::new(BUFFERED_BYTES_MAX);
        loop {
            let mut entries = self.backlog.page(id, after.as_deref(), size).await?;
            let owned = shards.owned();
            let shard_of = |entry: &BacklogEntry| {
                owned
                    .iter()
                    .find(|shard| shard.id() == entry.shard)
                    .cloned()
            };
            after = match entries.last() {
                Some(last) if shard_of(last).is_some() => Some(last.cursor()),
                Some(last) => Some(last.cursor_after_shard()),
                None => return Ok(()),
            };
            // A run's second entry waits for the next pass, since it may delete the run.
            entries.dedup_by(|a, b| a.run == b.run);
            let attempts = entries
                .into_iter()
                .filter_map(|entry| Some(self.attempt(shard_of(&entry)?, entry, &memory)));
            let attempts: Vec<_> = attempts.collect();
            let concurrency = self.settings.get(&ARCHIVAL_CONCURRENCY).min(PAGE_MAX);
            let results: Vec<_> = stream::iter(attempts)
                .buffer_unordered(concurrency)
                .collect()
                .await;
            // Pages stay small while every run fails, which limits the calls during an outage.
            size = match results.iter().any(Result::is_ok) {
                true => (4 * concurrency).clamp(Backlog::FIRST_PAGE, PAGE_MAX),
                false => Backlog::FIRST_PAGE,
            };
            if let Some(Err(error)) = results.iter().find(|result| result.is_err()) {
                tracing::warn!(namespace = %id, %error, "archival failed; keeping the runs and retrying");
                if results.iter().all(Result::is_err) {
                    tokio::time::sleep(BACKOFF).await;
                }
            }
        }
    }

    async fn attempt(
        &self,
        shard: Shard,
        entry: BacklogEntry,
        memory: &Semaphore,
    ) -> anyhow::Result<()> {
        let namespace = self.registry.resolve_id(&entry.run.namespace_id).await?;
        // Deleting a namespace deletes all its runs.
        if let Some(namespace) = namespace.filter(|namespace| !namespace.is_deleted()) {
            let labels = [namespace.name.as_str()];
            self.meters.attempts.with_label_values(&labels).inc();
            if let Err(error) = Box::pin(self.process(&shard, &namespace, &entry, memory)).await {
                // The next owner retries, and the archive is not at fault.
                if shard.confirm().await.is_err() {
                    return Ok(());
                }
                self.meters.errors.with_label_values(&labels).inc();
                self.backlog.set_error(&entry, error.to_string()).await?;
                return Err(error);
            }
        }
        Ok(self.backlog.remove(&entry).await?)
    }

    async fn process(
        &self,
        shard: &Shard,
        namespace: &Namespace,
        entry: &BacklogEntry,
        memory: &Semaphore,
    ) -> anyhow::Result<()> {
        // A later branch has its own close and retention tasks.
        let view = |ms: &MutableState| {
            ClosedRun::of(ms, namespace).filter(|_| ms.last_version() <= entry.version)
        };
        let run = match shard.read(&entry.run, view).await {
            Ok(Some(run)) => run,
            // A former owner's view may be stale, and the entry may be its successor's.
            Ok(None) | Err(ReadError::NotFound) => return Ok(shard.confirm().await?),
            Err(error) => return Err(error.into()),
        };
        let _reserved = memory.acquire_many(run.buffered_bytes()).await?;
        run.archive(shard, &self.archives.current(), namespace, entry.trigger)
            .await?;
        if entry.trigger == Trigger::Closed {
            return Ok(());
        }
        if !shard.read(&entry.run, |ms| run.is_current(ms)).await? {
            bail!("replication changed the run while it was archived");
        }
        match remove(shard, &entry.run, Cause::Retention).await {
            Outcome::Done => Ok(()),
            _ => bail!("the run is archived, but cannot be deleted yet"),
        }
    }
}
