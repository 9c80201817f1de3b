//! Keeps each store's [`Progress`] in the main database, under the store's name.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use schema_store::{StoreError, record::RecordStore};
use tokio::{sync::Mutex, time::Instant};

use crate::progress::Progress;

const COLLECTION: &str = "visibility-progress";

/// How long a host routes by the progress that it last read.
pub(crate) const REFRESH_EVERY: Duration = Duration::from_secs(2);

pub(crate) type Snapshot = Arc<BTreeMap<String, Progress>>;

pub(crate) struct Ledger {
    records: Arc<dyn RecordStore>,
    shard_count: usize,
    /// Locked during database calls, so that the shards of one host neither repeat a read nor
    /// conflict with each other.
    cached: Mutex<Option<(Instant, Snapshot)>>,
}

impl Ledger {
    pub(crate) fn new(records: Arc<dyn RecordStore>, shard_count: usize) -> Self {
        Self {
            records,
            shard_count,
            cached: Mutex::default(),
        }
    }

    /// Returns the progress of every store that the cluster has used.
    pub(crate) async fn snapshot(&self) -> Result<Snapshot, StoreError> {
        let mut cached = self.cached.lock().await;
        if let Some((read_at, snapshot)) = &*cached
            && read_at.elapsed() < REFRESH_EVERY
        {
            return Ok(snapshot.clone());
        }
        let records = self
            .records
            .record_list(COLLECTION, "", None, usize::MAX)
            .await?;
        let decoded = records
            .into_iter()
            .map(|record| (record.key, self.decode(&record.value)));
        let snapshot: Snapshot = Arc::new(decoded.collect());
        *cached = Some((Instant::now(), snapshot.clone()));
        Ok(snapshot)
    }

    /// Stores a store's first progress, unless it has one.
    pub(crate) async fn register(&self, name: &str, progress: Progress) -> Result<(), StoreError> {
        if self.snapshot().await?.contains_key(name) {
            return Ok(());
        }
        let mut cached = self.cached.lock().await;
        *cached = None;
        match self
            .records
            .record_set(COLLECTION, name, None, progress.0.into())
            .await
        {
            Err(StoreError::Conflict(_)) => Ok(()),
            outcome => outcome,
        }
    }

    /// Changes the stored progress, if there is one.
    pub(crate) async fn update(
        &self,
        name: &str,
        change: impl Fn(&mut Progress),
    ) -> Result<(), StoreError> {
        let mut cached = self.cached.lock().await;
        while let Some(stored) = self.records.record_get(COLLECTION, name).await? {
            let mut progress = self.decode(&stored);
            change(&mut progress);
            if progress.0 == stored {
                break;
            }
            *cached = None;
            match self
                .records
                .record_set(COLLECTION, name, Some(&stored), progress.0.into())
                .await
            {
                Err(StoreError::Conflict(_)) => {}
                outcome => return outcome,
            }
        }
        Ok(())
    }

    /// A damaged record only causes another fill.
    fn decode(&self, stored: &[u8]) -> Progress {
        match stored.len() == self.shard_count + 1 {
            true => Progress(stored.to_vec()),
            false => Progress::empty(self.shard_count),
        }
    }
}
