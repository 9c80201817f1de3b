//! Serializes this process's conditional writes to each partition.
//!
//! Correctness does not depend on this. Concurrent Paxos rounds on one partition abort each other,
//! which costs time and can end in an unknown outcome.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::encoding::Tuple;

#[derive(Default)]
pub(crate) struct PartitionLocks(parking_lot::Mutex<HashMap<Tuple, Weak<Mutex<()>>>>);

impl PartitionLocks {
    pub(crate) async fn lock(&self, partition: &Tuple) -> OwnedMutexGuard<()> {
        self.mutex(partition).lock_owned().await
    }

    fn mutex(&self, partition: &Tuple) -> Arc<Mutex<()>> {
        let mut locks = self.0.lock();
        if let Some(mutex) = locks.get(partition).and_then(Weak::upgrade) {
            return mutex;
        }
        // Unused entries are removed before the map would grow.
        if locks.len() == locks.capacity() {
            locks.retain(|_, mutex| 0 < mutex.strong_count());
        }
        let mutex = Arc::default();
        locks.insert(partition.clone(), Arc::downgrade(&mutex));
        mutex
    }
}
