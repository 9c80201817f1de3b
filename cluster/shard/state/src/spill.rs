//! The spill queues of a shard: due tasks that are in the store instead of memory.
//!
//! Each task takes the next position of its queue, and a page has the position of its last task. A
//! range of positions therefore bounds the size of a read. A task's earlier row is released only
//! once its page is stored, and a page is trimmed only once all its tasks are done or stored again.

mod key;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use proto_ids::{NamespaceId, TaskId, Timestamp, maps::HashMap};

pub use key::{SpillKey, SpillKind, may_spill};

use crate::{attempts::Attempts, task::QueuedTask};

/// The most tasks in a page, and in a read.
pub const PAGE_TASKS: usize = 128;
/// The estimated size at which a write is complete.
const WRITE_BYTES: usize = 512 << 10;

/// A task with its state of execution.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpilledTask {
    /// The task.
    pub task: Arc<QueuedTask>,
    /// Its attempts so far.
    pub attempts: Attempts,
}

/// Consecutive tasks of a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpillPage {
    /// The queue.
    pub key: SpillKey,
    /// The position of the last task.
    pub last: i64,
    /// The tasks.
    pub tasks: Vec<SpilledTask>,
}

/// The positions that a queue's reader has yet to read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unread {
    /// Exclusive.
    pub after: i64,
    /// Inclusive.
    pub last: i64,
}

/// The spill queues of one shard.
#[derive(Default)]
pub struct Spill {
    /// Whether the stored queues are known. Nothing may spill before.
    is_loaded: bool,
    queues: BTreeMap<SpillKey, Queue>,
    /// The queue and page of each task that was read, and is neither done nor stored again.
    open: HashMap<TaskId, (SpillKey, i64)>,
    /// The trims that have yet to be written.
    trims: BTreeMap<SpillKey, i64>,
    /// The highest position in any queue. New queues begin here, so a late trim deletes no new page.
    highest: i64,
    unread: i64,
    unwritten: usize,
    has_writer: bool,
}

#[derive(Default)]
struct Queue {
    read: i64,
    stored: i64,
    /// Pages up to here are due, whatever their delay.
    released: i64,
    /// The tasks that follow `stored`.
    unwritten: VecDeque<SpilledTask>,
    /// The number of open tasks, by page.
    open_pages: BTreeMap<i64, usize>,
    reader: Reader,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Reader {
    #[default]
    Idle,
    Running,
    /// The next page is due at this time.
    Sleeping(Timestamp),
}

impl Spill {
    /// Takes the stored queues, each with the positions of its first and last page. The caller must
    /// start a reader for each.
    pub fn load(&mut self, extents: impl IntoIterator<Item = (SpillKey, i64, i64)>) {
        self.is_loaded = true;
        for (key, first, last) in extents {
            let queue = Queue {
                read: first - 1,
                stored: last,
                released: first - 1,
                reader: Reader::Running,
                ..Queue::default()
            };
            self.unread += queue.stored - queue.read;
            self.highest = self.highest.max(last);
            self.queues.insert(key, queue);
        }
    }

    /// Whether [`Self::load`] was called.
    pub fn is_loaded(&self) -> bool {
        self.is_loaded
    }

    /// Appends a task. Returns true if the caller must start the writer.
    pub fn push(&mut self, key: SpillKey, task: SpilledTask) -> bool {
        let base = self.highest;
        let queue = self.queues.entry(key).or_insert_with(|| Queue {
            read: base,
            stored: base,
            released: base,
            ..Queue::default()
        });
        queue.unwritten.push_back(task);
        self.highest = base.max(queue.end());
        self.unwritten += 1;
        !std::mem::replace(&mut self.has_writer, true)
    }

    /// Returns the next pages to write, in turns from each queue. If there is none, the writer must exit.
    pub fn next_write(&mut self) -> Vec<SpillPage> {
        let (mut pages, mut bytes) = (Vec::new(), 0);
        let mut queues = Vec::from_iter(self.queues.iter());
        for skipped in (0..).step_by(PAGE_TASKS) {
            queues.retain(|(_, queue)| skipped < queue.unwritten.len());
            if queues.is_empty() || WRITE_BYTES <= bytes {
                break;
            }
            for (key, queue) in &queues {
                let tasks = queue.unwritten.range(skipped..).take(PAGE_TASKS);
                let tasks = Vec::from_iter(tasks.cloned());
                bytes += tasks.iter().map(|t| t.task.row_bytes()).sum::<usize>();
                pages.push(SpillPage {
                    key: (*key).clone(),
                    last: queue.stored + (skipped + tasks.len()) as i64,
                    tasks,
                });
                if WRITE_BYTES <= bytes {
                    break;
                }
            }
        }
        self.has_writer = !pages.is_empty();
        pages
    }

    /// Notes that a page is stored. Returns true if the caller must start its queue's reader.
    pub(crate) fn written(&mut self, page: &SpillPage) -> bool {
        let Some(queue) = self.queues.get_mut(&page.key) else {
            return false;
        };
        queue.unwritten.drain(..page.tasks.len());
        if queue.unwritten.is_empty() {
            queue.unwritten = VecDeque::new();
        }
        queue.stored = page.last;
        self.unwritten -= page.tasks.len();
        self.unread += page.tasks.len() as i64;
        queue.reader == Reader::Idle && queue.start_reader()
    }

    /// Returns what a queue's reader must read next. If there is nothing, the reader must exit.
    pub fn next_read(&mut self, key: &SpillKey) -> Option<Unread> {
        let queue = self.queues.get_mut(key)?;
        if queue.read < queue.stored {
            return Some(Unread {
                after: queue.read,
                last: queue.stored,
            });
        }
        queue.reader = Reader::Idle;
        self.note_trim(key);
        None
    }

    /// Puts the reader to sleep until `due`, unless the page at `last` was released. Returns true if the
    /// reader must exit, and the caller must call [`Self::wake`] at that time.
    pub fn sleep(&mut self, key: &SpillKey, last: i64, due: Timestamp) -> bool {
        let queue = self.queues.get_mut(key).filter(|q| q.released < last);
        queue.map(|q| q.reader = Reader::Sleeping(due)).is_some()
    }

    /// Returns true if the reader still sleeps until `due`. The caller must then start it.
    pub fn wake(&mut self, key: &SpillKey, due: Timestamp) -> bool {
        let queue = self.queues.get_mut(key);
        queue.is_some_and(|queue| queue.reader == Reader::Sleeping(due) && queue.start_reader())
    }

    /// Opens the next page of a queue, and returns the tasks that are not in memory already.
    pub(crate) fn open(&mut self, page: SpillPage) -> Vec<SpilledTask> {
        let (key, last, mut tasks) = (page.key, page.last, page.tasks);
        let Some(queue) = self.queues.get_mut(&key) else {
            return Vec::new();
        };
        tasks.retain_mut(|spilled| {
            if last <= queue.released {
                spilled.attempts = Attempts::default();
            }
            let id = spilled.task.task_id;
            !self.open.contains_key(&id) && self.open.insert(id, (key.clone(), last)).is_none()
        });
        if !tasks.is_empty() {
            queue.open_pages.insert(last, tasks.len());
        }
        self.unread -= last - queue.read;
        queue.read = last;
        self.note_trim(&key);
        tasks
    }

    /// The namespaces that have a queue.
    pub fn namespaces(&self) -> BTreeSet<NamespaceId> {
        BTreeSet::from_iter(self.queues.keys().map(|key| key.namespace_id.clone()))
    }

    /// The namespaces that have ledger tasks here, or released tasks that may still create some.
    pub fn namespaces_with_ledger_work(&self) -> BTreeSet<NamespaceId> {
        let queues = self.queues.iter().filter(|(key, queue)| match key.kind {
            SpillKind::Ledger | SpillKind::LedgerRetry => true,
            SpillKind::Delayed(_) => queue.read < queue.released,
            _ => false,
        });
        BTreeSet::from_iter(queues.map(|(key, _)| key.namespace_id.clone()))
    }

    /// Makes all tasks of the selected namespaces due. Returns the queues whose readers the caller must start.
    pub fn release(&mut self, is_selected: impl Fn(&NamespaceId) -> bool) -> Vec<SpillKey> {
        let selected = (self.queues.iter_mut()).filter(|(key, _)| is_selected(&key.namespace_id));
        let woken = selected.filter_map(|(key, queue)| {
            queue.released = queue.end();
            let is_asleep = matches!(queue.reader, Reader::Sleeping(_));
            (is_asleep && queue.start_reader()).then(|| key.clone())
        });
        woken.collect()
    }

    /// Whether the task was read from a page that it keeps from being trimmed.
    pub fn is_open(&self, id: TaskId) -> bool {
        self.open.contains_key(&id)
    }

    /// Notes that a task no longer needs its page. Returns whether it was open.
    pub(crate) fn close(&mut self, id: TaskId) -> bool {
        if self.open.is_empty() {
            return false;
        }
        let Some((key, page)) = self.open.remove(&id) else {
            return false;
        };
        if let Some(queue) = self.queues.get_mut(&key)
            && let Some(count) = queue.open_pages.get_mut(&page)
        {
            *count -= 1;
            if *count == 0 {
                queue.open_pages.remove(&page);
                self.note_trim(&key);
            }
        }
        true
    }

    /// Whether a selected queue may have tasks.
    pub fn may_have(&self, is_selected: impl Fn(&SpillKey) -> bool) -> bool {
        !self.is_loaded || self.queues.keys().any(is_selected)
    }

    /// About how many tasks are only in the store.
    pub fn unread(&self) -> i64 {
        self.unread
    }

    /// How many tasks wait for the writer.
    pub fn unwritten(&self) -> usize {
        self.unwritten
    }

    pub(crate) fn has_trims(&self) -> bool {
        !self.trims.is_empty()
    }

    pub(crate) fn take_trims(&mut self) -> Vec<(SpillKey, i64)> {
        Vec::from_iter(std::mem::take(&mut self.trims))
    }

    /// Takes back trims that were not stored.
    pub fn restore_trims(&mut self, trims: Vec<(SpillKey, i64)>) {
        for (key, position) in trims {
            let known = self.trims.entry(key).or_insert(position);
            *known = position.max(*known);
        }
    }

    /// Notes what can be trimmed, and forgets a queue that is empty.
    fn note_trim(&mut self, key: &SpillKey) {
        let Some(queue) = self.queues.get(key) else {
            return;
        };
        let first_open = queue.open_pages.keys().next();
        let trim = first_open.map_or(queue.read, |page| page - 1);
        self.trims.insert(key.clone(), trim);
        if first_open.is_none() && queue.reader == Reader::Idle && queue.read == queue.end() {
            self.queues.remove(key);
        }
    }
}

impl Queue {
    fn end(&self) -> i64 {
        self.stored + self.unwritten.len() as i64
    }

    /// Returns true, for use in conditions.
    fn start_reader(&mut self) -> bool {
        self.reader = Reader::Running;
        true
    }
}
