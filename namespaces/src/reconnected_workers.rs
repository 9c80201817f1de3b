//! Records which workers have called this cluster since it took a namespace over.
//!
//! Frontends add each worker's identity, and history hosts read the result. It is stored, because a
//! busy worker may call only once, and a restart must not turn it into a lost worker. The first
//! host that needs the record opens the window, so no other cluster's clock is involved.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use cluster_runtime::clock::SharedClock;
use parking_lot::Mutex;
use prost::Message;
use proto_ids::{NamespaceId, Timestamp, maps::HashMap};
use proto_messages::meridian::record::v1 as stored;
use schema_store::{StoreError, record::RecordStore};

use crate::{Namespace, ReconnectWindow};

const COLLECTION: &str = "reconnected-workers";

/// Workers choose their identities. A full record counts every worker as reconnected.
const IDENTITIES_MAX: usize = 50_000;

/// Frontends record for this much longer, in case their clocks are ahead of a history host's.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(10);

/// Each conflict means that another host has written, so a few attempts per frontend are enough.
const WRITE_ATTEMPTS_MAX: usize = 32;

/// What is known about the worker of an attempt that began before the takeover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WorkerState {
    /// It has called this cluster.
    Reconnected,
    /// It has this much time left.
    Awaited(Duration),
    /// It did not call in time.
    Lost,
}

/// One host's access to the records.
pub struct ReconnectedWorkers {
    store: Arc<dyn RecordStore>,
    clock: SharedClock,
    namespaces: Mutex<HashMap<NamespaceId, Arc<Cached>>>,
}

#[derive(Default)]
struct Cached {
    snapshot: Mutex<Option<Arc<Snapshot>>>,
    /// The identities whose calls wait for a write. One write stores them all.
    unwritten: Mutex<BTreeSet<u64>>,
    /// Held during each store access, so that concurrent callers share it.
    turn: tokio::sync::Mutex<()>,
}

/// The record of one window, as this host read it.
struct Snapshot {
    window: ReconnectWindow,
    opened_at: Timestamp,
    identities: BTreeSet<u64>,
    read_at: Timestamp,
}

impl ReconnectedWorkers {
    /// Reads nothing until a namespace has a window.
    pub fn new(store: Arc<dyn RecordStore>, clock: SharedClock) -> Self {
        Self {
            store,
            clock,
            namespaces: Mutex::default(),
        }
    }

    /// Returns when the worker is stored as reconnected, or the window has closed.
    pub async fn add(
        &self,
        namespace: &Namespace,
        window: ReconnectWindow,
        identity: &str,
    ) -> Result<(), StoreError> {
        let identity = fingerprint(identity);
        let cached = self.cached(&namespace.id);
        let is_done = |snapshot: Arc<Snapshot>| {
            snapshot.contains(identity) || snapshot.deadline().plus(CLOCK_SKEW_MAX) < self.now()
        };
        if cached.get(window).is_some_and(is_done) {
            return Ok(());
        }
        cached.unwritten.lock().insert(identity);
        let _turn = cached.turn.lock().await;
        // An earlier turn may have taken this identity, and then failed or been cancelled.
        let mut identities = std::mem::take(&mut *cached.unwritten.lock());
        if cached.get(window).is_some_and(is_done) {
            identities.remove(&identity);
            cached.unwritten.lock().append(&mut identities);
            return Ok(());
        }
        identities.insert(identity);
        let snapshot = self.merge(namespace, window, &identities).await?;
        cached.set(snapshot);
        Ok(())
    }

    /// Returns the state of the worker that last started or heartbeated its attempt at `last_seen`.
    pub async fn state(
        &self,
        namespace: &Namespace,
        window: ReconnectWindow,
        identity: &str,
        last_seen: Timestamp,
    ) -> Result<WorkerState, StoreError> {
        let identity = fingerprint(identity);
        let cached = self.cached(&namespace.id);
        let _turn = cached.turn.lock().await;
        let now = self.now();
        // Only a read from after the deadline shows that a worker is missing.
        let snapshot = match cached.get(window) {
            Some(known) if now < known.deadline() || known.deadline() <= known.read_at => known,
            _ => cached.set(self.merge(namespace, window, &BTreeSet::new()).await?),
        };
        Ok(
            if snapshot.contains(identity) || snapshot.opened_at <= last_seen {
                WorkerState::Reconnected
            } else if snapshot.read_at < snapshot.deadline() {
                WorkerState::Awaited(snapshot.deadline().since(now))
            } else {
                WorkerState::Lost
            },
        )
    }

    /// Deletes the record of a namespace that is being removed.
    pub async fn delete(store: &dyn RecordStore, id: &NamespaceId) -> Result<(), StoreError> {
        match store.record_get(COLLECTION, id.as_str()).await? {
            Some(value) => store.record_delete(COLLECTION, id.as_str(), &value).await,
            None => Ok(()),
        }
    }

    /// Opens the window if no host has, adds the identities, and returns the stored result.
    async fn merge(
        &self,
        namespace: &Namespace,
        window: ReconnectWindow,
        added: &BTreeSet<u64>,
    ) -> Result<Snapshot, StoreError> {
        let key = namespace.id.as_str();
        for _ in 0..WRITE_ATTEMPTS_MAX {
            let now = self.now();
            let value = self.store.record_get(COLLECTION, key).await?;
            let before = value.clone().map(decode).transpose()?;
            let mut record = match &before {
                Some(record) if is_of(record, window) => record.clone(),
                Some(record) if namespace.notification_version < record.notification_version => {
                    let text = "the namespace has changed since this host read it";
                    return Err(StoreError::Conflict(text.to_owned()));
                }
                _ => stored::ReconnectedWorkers {
                    failover_version: window.failover_version.get(),
                    setting_revision: window.timeout.revision,
                    notification_version: namespace.notification_version,
                    opened_at: now.nanos(),
                    identities: Vec::new(),
                },
            };
            let mut snapshot = Snapshot {
                window,
                opened_at: Timestamp::from_nanos(record.opened_at),
                identities: record.identities.iter().copied().collect(),
                read_at: now,
            };
            if now <= snapshot.deadline().plus(CLOCK_SKEW_MAX) {
                snapshot.add(added);
                record.identities = snapshot.identities.iter().copied().collect();
            }
            if before.as_ref() == Some(&record) {
                return Ok(snapshot);
            }
            let encoded = record.encode_to_vec().into();
            let written = (self.store).record_set(COLLECTION, key, value.as_deref(), encoded);
            match written.await {
                Ok(()) => return Ok(snapshot),
                Err(StoreError::Conflict(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Err(schema_store::record::conflict(COLLECTION, key))
    }

    fn cached(&self, id: &NamespaceId) -> Arc<Cached> {
        Arc::clone(self.namespaces.lock().entry(id.clone()).or_default())
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_nanos(self.clock.now_nanos())
    }
}

impl Cached {
    fn get(&self, window: ReconnectWindow) -> Option<Arc<Snapshot>> {
        let snapshot = self.snapshot.lock().clone();
        snapshot.filter(|snapshot| snapshot.window == window)
    }

    fn set(&self, snapshot: Snapshot) -> Arc<Snapshot> {
        self.snapshot.lock().insert(Arc::new(snapshot)).clone()
    }
}

impl Snapshot {
    fn deadline(&self) -> Timestamp {
        self.opened_at.plus(self.window.timeout.duration)
    }

    fn is_full(&self) -> bool {
        IDENTITIES_MAX <= self.identities.len()
    }

    fn contains(&self, identity: u64) -> bool {
        self.is_full() || self.identities.contains(&identity)
    }

    fn add(&mut self, identities: &BTreeSet<u64>) {
        for identity in identities {
            if !self.is_full() {
                self.identities.insert(*identity);
            }
        }
    }
}

/// A collision makes a lost worker count as reconnected, so its attempts keep their own timeouts.
fn fingerprint(identity: &str) -> u64 {
    farmhash::fingerprint64(identity.as_bytes())
}

fn is_of(record: &stored::ReconnectedWorkers, window: ReconnectWindow) -> bool {
    record.failover_version == window.failover_version.get()
        && record.setting_revision == window.timeout.revision
}

fn decode(value: Bytes) -> Result<stored::ReconnectedWorkers, StoreError> {
    stored::ReconnectedWorkers::decode(value)
        .map_err(|error| StoreError::Corrupt(format!("record of {COLLECTION}: {error}")))
}

#[cfg(test)]
mod tests;
