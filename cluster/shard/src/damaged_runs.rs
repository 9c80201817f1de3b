//! The runs of a shard in which the scrub found damage.
//!
//! The list is stored in a durable queue, so the next owner of the shard knows it too. An entry
//! only means that the run must be scrubbed again before it is reported as intact. Whatever
//! repairs or deletes a run therefore does not have to update the list.

use std::{sync::Arc, time::Duration};

use proto_ids::{RunKey, ShardId, maps::HashMap};
use schema_store::{StoreError, queue::QueueStore};
use tokio::{
    sync::{MappedMutexGuard, Mutex, MutexGuard},
    time::Instant,
};

use crate::record;

/// The most entries of one shard. Damage to further runs is reported only by scrubs.
const ENTRIES_MAX: usize = 10_000;

/// How long a finding about a history is reused while the run's row is unchanged.
const FINDING_REUSED_FOR: Duration = Duration::from_secs(60);

/// The list of one shard. It is read from the store on first use.
pub(crate) struct DamagedRuns {
    queue: String,
    store: Arc<dyn QueueStore>,
    entries: Mutex<Option<HashMap<RunKey, Entry>>>,
}

/// Damage to a history, kept so that repeated comparisons do not read the history again.
#[derive(Clone)]
pub(crate) struct HistoryFinding {
    /// The version of the run's row at the time.
    pub(crate) row_version: i64,
    /// The id of the damaged branch.
    pub(crate) branch_id: String,
    pub(crate) description: String,
}

#[derive(Default)]
struct Entry {
    /// The ids of its messages. A write with an unknown outcome can leave more than one.
    ids: Vec<i64>,
    finding: Option<(Instant, HistoryFinding)>,
    /// When the run was first seen with a deleted branch.
    deleting_since: Option<Instant>,
}

impl DamagedRuns {
    pub(crate) fn new(shard: ShardId, store: Arc<dyn QueueStore>) -> Self {
        Self {
            // The prefix keeps the queue out of the dead-letter metric, also on 0.2.0 hosts.
            queue: format!("tombstones/damaged-runs/{shard}"),
            store,
            entries: Mutex::default(),
        }
    }

    pub(crate) async fn contains(&self, key: &RunKey) -> Result<bool, StoreError> {
        let entries = self.entries().await?;
        Ok(entries.get(key).is_some_and(|entry| !entry.ids.is_empty()))
    }

    /// Returns the last finding about the run's history, if it is recent.
    pub(crate) async fn recent_finding(
        &self,
        key: &RunKey,
    ) -> Result<Option<HistoryFinding>, StoreError> {
        let entries = self.entries().await?;
        let found = entries.get(key).and_then(|entry| entry.finding.clone());
        let recent = found.filter(|(at, _)| at.elapsed() < FINDING_REUSED_FOR);
        Ok(recent.map(|(_, finding)| finding))
    }

    /// Adds the run durably. Returns false if it was already listed.
    pub(crate) async fn add(
        &self,
        key: &RunKey,
        finding: Option<HistoryFinding>,
    ) -> Result<bool, StoreError> {
        let mut entries = self.entries().await?;
        if entries.len() >= ENTRIES_MAX && !entries.contains_key(key) {
            return Ok(true);
        }
        let entry = entries.entry(key.clone()).or_default();
        let is_new = entry.ids.is_empty();
        if is_new {
            let message = record::encode_tasks(key, &[]);
            let id = self.store.queue_enqueue(&self.queue, message).await?;
            entry.ids.push(id);
        }
        entry.finding = finding.map(|finding| (Instant::now(), finding));
        Ok(is_new)
    }

    /// Notes in memory that a branch of the run is deleted. Returns how long that has been known.
    pub(crate) async fn note_deleting(&self, key: &RunKey) -> Result<Duration, StoreError> {
        let mut entries = self.entries().await?;
        if entries.len() >= ENTRIES_MAX && !entries.contains_key(key) {
            return Ok(Duration::MAX);
        }
        let entry = entries.entry(key.clone()).or_default();
        let since = entry.deleting_since.get_or_insert_with(Instant::now);
        Ok(since.elapsed())
    }

    /// Removes the run. Returns true if it was listed.
    pub(crate) async fn remove(&self, key: &RunKey) -> Result<bool, StoreError> {
        let mut entries = self.entries().await?;
        let Some(ids) = entries.get(key).map(|entry| entry.ids.clone()) else {
            return Ok(false);
        };
        for id in &ids {
            self.store.queue_delete(&self.queue, *id, *id).await?;
        }
        entries.remove(key);
        Ok(!ids.is_empty())
    }

    async fn entries(&self) -> Result<MappedMutexGuard<'_, HashMap<RunKey, Entry>>, StoreError> {
        let mut entries = self.entries.lock().await;
        if entries.is_none() {
            let mut stored: HashMap<RunKey, Entry> = HashMap::default();
            let messages = self.store.queue_read(&self.queue, 0, 2 * ENTRIES_MAX);
            for message in messages.await? {
                if let Some(key) = record::run_of_tasks(&message.data) {
                    stored.entry(key).or_default().ids.push(message.id);
                }
            }
            *entries = Some(stored);
        }
        Ok(MutexGuard::map(entries, Option::get_or_insert_default))
    }
}
