//! Limits the tasks that a host holds in memory outside its scheduler's queues.

use std::{
    collections::hash_map::Entry,
    sync::{Arc, Weak},
};

use cluster_shard_state::{PAGE_TASKS, SpillKey, fair_part};
use parking_lot::Mutex;
use proto_ids::{NamespaceId, maps::HashMap};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Tasks that were read from the spill queues of one namespace and kind, and not attempted yet.
const READ_AHEAD: usize = 8 * PAGE_TASKS;
/// The same for all spill queues.
const READ_AHEAD_TOTAL: usize = 32 * READ_AHEAD;

/// Counts a task against a limit until it is dropped.
pub(crate) type Room = Arc<dyn Send + Sync>;

/// The limits of one host.
pub(crate) struct TaskLimits {
    waiting_max: usize,
    waiting: Arc<Mutex<HashMap<NamespaceId, usize>>>,
    reads: Mutex<HashMap<SpillKey, Weak<Semaphore>>>,
    all_reads: Arc<Semaphore>,
}

/// The room for one read of a spill queue.
pub(crate) struct ReadRoom([OwnedSemaphorePermit; 2]);

struct WaitingRoom(Arc<Mutex<HashMap<NamespaceId, usize>>>, NamespaceId);

impl TaskLimits {
    pub(crate) fn new(waiting_max: usize) -> Self {
        Self {
            waiting_max,
            waiting: Arc::default(),
            reads: Mutex::default(),
            all_reads: Arc::new(Semaphore::new(READ_AHEAD_TOTAL)),
        }
    }

    /// Returns room for a task that waits, unless its namespace has used its part.
    pub(crate) fn room_to_wait(&self, id: &NamespaceId) -> Option<Room> {
        let mut waiting = self.waiting.lock();
        let limit = fair_part(self.waiting_max, waiting.len());
        if limit <= waiting.get(id).copied().unwrap_or(0) {
            return None;
        }
        *waiting.entry(id.clone()).or_default() += 1;
        Some(Arc::new(WaitingRoom(self.waiting.clone(), id.clone())))
    }

    /// Waits until there is room for a page of this queue. The shards take turns.
    pub(crate) async fn room_to_read(&self, key: &SpillKey) -> Option<ReadRoom> {
        let count = u32::try_from(PAGE_TASKS).ok()?;
        let own = self.reads_of(key).acquire_many_owned(count).await.ok()?;
        let all = self.all_reads.clone().acquire_many_owned(count).await;
        Some(ReadRoom([own, all.ok()?]))
    }

    fn reads_of(&self, key: &SpillKey) -> Arc<Semaphore> {
        let mut reads = self.reads.lock();
        reads.get(key).and_then(Weak::upgrade).unwrap_or_else(|| {
            if reads.len() == reads.capacity() {
                reads.retain(|_, semaphore| 0 < semaphore.strong_count());
            }
            let semaphore = Arc::new(Semaphore::new(READ_AHEAD));
            reads.insert(key.clone(), Arc::downgrade(&semaphore));
            semaphore
        })
    }
}

impl ReadRoom {
    /// Takes the room for `tasks` out of it, or what is left.
    pub(crate) fn split(&mut self, tasks: usize) -> Room {
        let split =
            |permit: &mut OwnedSemaphorePermit| permit.split(tasks.min(permit.num_permits()));
        Arc::new(self.0.each_mut().map(split))
    }
}

impl Drop for WaitingRoom {
    fn drop(&mut self) {
        if let Entry::Occupied(mut count) = self.0.lock().entry(self.1.clone()) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}
