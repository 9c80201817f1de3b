//! The queues in memory that all shards of a process share: tasks that are due and wait for a worker, timers, runs
//! whose visibility row has to be written, and shards with something to store in the background. They hold shards
//! and know nothing of them.

use std::{
    collections::hash_map::Entry,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering},
    },
};

use cluster_shard_state::{
    Attempts, DueItem, QueuedTask, Scheduler, Share, SpillKey, SpilledTask, TaskClass, TimerHeap,
};
use parking_lot::Mutex;
use proto_ids::{RunKey, ShardId, TaskId, Timestamp, maps::HashMap};
use tokio::{
    sync::{Notify, Semaphore},
    time::Instant,
};

use crate::{
    commit::Committed,
    options::ShardsOptions,
    task_limits::{Room, TaskLimits},
};

/// The queues.
pub(crate) struct Dispatcher<S> {
    /// Transfer tasks, and timer tasks that are due.
    pub(crate) due: WorkerQueue<Executable<S>>,
    pub(crate) timers: TimerQueue<TimerAction<S>>,
    pub(crate) visibility: VisibilityQueues<S>,
    /// Shards with something to write in the background.
    pub(crate) dirty: DirtyShards<S>,
    /// Begins to regenerate tasks of a shard, unless that is under way.
    pub(crate) regenerate: fn(&S),
    /// Starts the writer of a shard's spill queues.
    pub(crate) write_spill: fn(&S),
    pub(crate) limits: TaskLimits,
}

/// A task in memory, with its state of execution. There are four ways to get one, and each says why it may be
/// executed.
pub(crate) struct Executable<S> {
    pub(crate) shard: S,
    pub(crate) task: Arc<QueuedTask>,
    pub(crate) attempts: Attempts,
    /// Held while it waits for a retry or a change, or after it was read from a spill queue.
    pub(crate) room: Option<Room>,
    /// Set when a stored copy has taken its place, or its run has closed.
    pub(crate) superseded: Option<Arc<AtomicBool>>,
}

/// The action of a timer that is due.
pub(crate) enum TimerAction<S> {
    /// A task is due.
    Fire(Executable<S>),
    /// A task's pause is over.
    Retry(Executable<S>),
    /// A shard's timer window ends soon.
    LoadWindow(S),
    /// A task has waited for a change long enough.
    WaitOver(S, RunKey, u64),
    /// A parked task has been in memory long enough.
    SpillParked(S, RunKey, u64),
    /// The next page of a spill queue is due.
    ReadSpill(S, SpillKey),
}

/// A queue of items that wait for a worker.
pub(crate) struct WorkerQueue<T> {
    scheduler: Mutex<Scheduler<T>>,
    /// One permit for each task that the scheduler has admitted.
    ready: Semaphore,
}

/// Occupies a slot of a namespace's share until it is dropped.
pub(crate) struct Running<'a, T> {
    queue: &'a WorkerQueue<T>,
    share: Share,
}

/// The timers: one heap for the whole process. No rounding.
pub(crate) struct TimerQueue<T> {
    heap: Mutex<TimerHeap<T>>,
    /// When the first item is due; what is armed earlier wakes the task.
    first: AtomicI64,
    pub(crate) earlier: Notify,
}

/// One queue for each visibility writer.
pub(crate) struct VisibilityQueues<S>(pub(crate) Vec<VisibilityQueue<S>>);

/// Runs whose visibility row has to be written.
pub(crate) struct VisibilityQueue<S> {
    wanted: Mutex<HashMap<RunKey, WantedRow<S>>>,
    /// The number of tasks in `wanted`.
    tasks: AtomicUsize,
    pub(crate) ready: Notify,
}

/// The tasks that ask for a run's visibility row.
pub(crate) struct WantedRow<S> {
    pub(crate) shard: S,
    pub(crate) tasks: Vec<Arc<QueuedTask>>,
    /// Keeps the readers of spill queues waiting until the row is written.
    pub(crate) rooms: Vec<Room>,
    /// Set once the row waits for its new run to close.
    pub(crate) held_until: Option<Instant>,
}

/// Shards with something to store. Not by id: a shard that was lost must not take the place of its successor, which would
/// count itself as listed for ever.
pub(crate) struct DirtyShards<S> {
    shards: Mutex<Vec<S>>,
    pub(crate) ready: Notify,
}

impl<S> Dispatcher<S> {
    pub(crate) fn new(options: &ShardsOptions, regenerate: fn(&S), write_spill: fn(&S)) -> Self {
        Self {
            due: WorkerQueue {
                scheduler: Mutex::new(Scheduler::new(
                    options.transfer_workers,
                    options.timer_workers,
                )),
                ready: Semaphore::new(0),
            },
            timers: TimerQueue {
                heap: Mutex::default(),
                first: AtomicI64::new(i64::MAX),
                earlier: Notify::new(),
            },
            visibility: VisibilityQueues::new(options.visibility_writers),
            dirty: DirtyShards {
                shards: Mutex::default(),
                ready: Notify::new(),
            },
            regenerate,
            write_spill,
            limits: TaskLimits::new(options.waiting_tasks),
        }
    }
}

impl<S> Executable<S> {
    /// A task whose commit happened.
    pub(crate) fn committed(_: &Committed, shard: S, task: Arc<QueuedTask>) -> Self {
        Self::stored(shard, task)
    }

    /// A task that was found in a row.
    pub(crate) fn stored(shard: S, task: Arc<QueuedTask>) -> Self {
        Self {
            shard,
            task,
            attempts: Attempts::default(),
            room: None,
            superseded: None,
        }
    }

    /// A timer of write-behind state, which is not acknowledged to any caller: until it is stored, with that state.
    pub(crate) fn write_behind(
        shard: S,
        task: Arc<QueuedTask>,
        superseded: Arc<AtomicBool>,
    ) -> Self {
        Self {
            superseded: Some(superseded),
            ..Self::stored(shard, task)
        }
    }

    /// A task of state that is never stored, and not acknowledged to any caller: it is gone with this process.
    pub(crate) fn volatile(shard: S, task: Arc<QueuedTask>) -> Self {
        Self::stored(shard, task)
    }

    /// What a spill queue stores of it.
    pub(crate) fn spilled(&self) -> SpilledTask {
        SpilledTask {
            task: self.task.clone(),
            attempts: self.attempts,
        }
    }

    /// Whether a stored copy has taken its place, or its run has closed.
    pub(crate) fn is_superseded(&self) -> bool {
        let superseded = |s: &Arc<AtomicBool>| s.load(Ordering::Acquire);
        self.superseded.as_ref().is_some_and(superseded)
    }
}

impl<T> WorkerQueue<T> {
    /// Adds an item. Returns both arguments instead if the namespace has used its part of `total`.
    pub(crate) fn try_push(&self, share: Share, item: T, total: usize) -> Option<(Share, T)> {
        let mut scheduler = self.scheduler.lock();
        if scheduler.is_full(&share, total) {
            return Some((share, item));
        }
        let admitted = scheduler.push(share, item);
        drop(scheduler);
        self.ready.add_permits(admitted);
        None
    }

    pub(crate) fn len(&self, classes: &[TaskClass]) -> usize {
        self.scheduler.lock().waiting(classes)
    }

    pub(crate) async fn pop(&self) -> Option<(Running<'_, T>, T)> {
        self.ready.acquire().await.ok()?.forget();
        let (share, item) = self.scheduler.lock().pop()?;
        Some((Running { queue: self, share }, item))
    }
}

impl<T> Drop for Running<'_, T> {
    fn drop(&mut self) {
        let admitted = self.queue.scheduler.lock().finish(&self.share);
        self.queue.ready.add_permits(admitted);
    }
}

impl<T> TimerQueue<T> {
    pub(crate) fn arm(&self, at: Timestamp, value: T) {
        let mut heap = self.heap.lock();
        heap.arm(at, value);
        if at.nanos() < self.first.load(Ordering::Acquire) {
            self.first.store(at.nanos(), Ordering::Release);
            drop(heap);
            self.earlier.notify_one();
        }
    }

    /// Makes chosen timers due now instead of later; returns how many. For rare occasions: it looks at all.
    pub(crate) fn fire_now(&self, now: Timestamp, which: impl Fn(&T) -> bool) -> usize {
        let mut heap = self.heap.lock();
        let fired = heap.fire_now(now, which);
        if fired > 0 {
            self.first.store(now.nanos(), Ordering::Release);
            drop(heap);
            self.earlier.notify_one();
        }
        fired
    }

    pub(crate) fn len(&self) -> usize {
        self.heap.lock().len()
    }

    pub(crate) fn sweep(&self, is_obsolete: impl Fn(&T) -> bool) {
        self.heap.lock().sweep(is_obsolete);
    }

    /// When the first one is due.
    pub(crate) fn first(&self) -> Option<Timestamp> {
        let first = self.first.load(Ordering::Acquire);
        (first != i64::MAX).then(|| Timestamp::from_nanos(first))
    }

    pub(crate) fn due(&self, now: Timestamp) -> Vec<DueItem<T>> {
        let mut heap = self.heap.lock();
        let due = heap.due(now);
        let first = heap.first().map_or(i64::MAX, Timestamp::nanos);
        self.first.store(first, Ordering::Release);
        due
    }
}

impl<S> VisibilityQueues<S> {
    fn new(writers: usize) -> Self {
        let queues = (0..writers.max(1)).map(|_| VisibilityQueue {
            wanted: Mutex::default(),
            tasks: AtomicUsize::new(0),
            ready: Notify::new(),
        });
        Self(queues.collect())
    }
}

impl<S: Clone> VisibilityQueues<S> {
    pub(crate) fn of(&self, shard: ShardId) -> &VisibilityQueue<S> {
        &self.0[shard.get().unsigned_abs() as usize % self.0.len()]
    }

    pub(crate) fn len(&self) -> usize {
        self.0.iter().map(VisibilityQueue::len).sum()
    }

    pub(crate) fn tasks(&self) -> usize {
        self.0.iter().map(VisibilityQueue::tasks).sum()
    }
}

impl<S: Clone> VisibilityQueue<S> {
    pub(crate) fn push(&self, shard: &S, task: &Arc<QueuedTask>, room: Option<Room>) {
        let mut wanted = self.wanted.lock();
        self.tasks.fetch_add(1, Ordering::Relaxed);
        match wanted.entry(task.run.clone()) {
            Entry::Occupied(mut known) => {
                // A new owner of the shard in the same process takes over what its predecessor collected.
                known.get_mut().shard = shard.clone();
                known.get_mut().tasks.push(task.clone());
                known.get_mut().rooms.extend(room);
            }
            Entry::Vacant(empty) => {
                empty.insert(WantedRow {
                    shard: shard.clone(),
                    tasks: vec![task.clone()],
                    rooms: Vec::from_iter(room),
                    held_until: None,
                });
            }
        }
        drop(wanted);
        self.ready.notify_one();
    }

    pub(crate) fn len(&self) -> usize {
        self.wanted.lock().len()
    }

    pub(crate) fn tasks(&self) -> usize {
        self.tasks.load(Ordering::Relaxed)
    }

    /// Removes up to `most` of the runs that `is_chosen` accepts.
    pub(crate) fn take(
        &self,
        most: usize,
        is_chosen: impl Fn(&RunKey) -> bool,
    ) -> Vec<(RunKey, WantedRow<S>)> {
        let mut wanted = self.wanted.lock();
        let taken = Vec::from_iter(wanted.extract_if(|key, _| is_chosen(key)).take(most));
        let tasks = taken.iter().map(|(_, row)| row.tasks.len());
        self.tasks.fetch_sub(tasks.sum(), Ordering::Relaxed);
        taken
    }
}

impl<S> WantedRow<S> {
    /// The version of the row that does all of them.
    pub(crate) fn version(&self) -> TaskId {
        let ids = self.tasks.iter().map(|task| task.task_id);
        ids.max().unwrap_or_default()
    }
}

impl<S> DirtyShards<S> {
    pub(crate) fn push(&self, shard: S) {
        self.shards.lock().push(shard);
        self.ready.notify_one();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.shards.lock().is_empty()
    }

    pub(crate) fn take(&self) -> Vec<S> {
        std::mem::take(&mut self.shards.lock())
    }
}
