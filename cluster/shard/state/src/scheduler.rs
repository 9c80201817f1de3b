//! Decides which due tasks of a host run now.
//!
//! Each class of tasks has a limit, which the namespaces with such tasks share equally. A task waits
//! only while its own namespace uses its whole share, so no namespace waits for another. The price
//! is that a class can exceed its limit until the tasks of an earlier, larger share have ended.

use std::collections::VecDeque;

use proto_ids::{NamespaceId, maps::HashMap};

/// A namespace may always run this many tasks of a class.
const SHARE_MIN: usize = 4;
const SYNCHRONOUS_MAX: usize = 4_096;
/// Executors let fewer wait for a response, so that a slot is free soon.
const OUTBOUND_MAX: usize = 1_024;
/// Enough to fill the store's batches of deletions.
const RETENTION_MAX: usize = 128;
/// Each writes to the store outside the commit lanes, and more would delay their commits.
const LEDGER_MAX: usize = 16;

/// Tasks that share a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskClass {
    /// Transfer tasks.
    Transfer,
    /// Timer tasks that are due.
    Timer,
    /// Transfer tasks that wait for the standby's confirmation.
    SynchronousTransfer,
    /// Timer tasks that wait for the standby's confirmation.
    SynchronousTimer,
    /// Timer tasks that call another system.
    Outbound,
    /// Deletions of expired runs. They get the minimum share while transfer or timer tasks wait.
    Retention,
    /// Tasks that write the ledger. They yield in the same way.
    Ledger,
}

/// The share in which a task runs. The caller returns it with [`Scheduler::finish`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Share {
    /// The task's class.
    pub class: TaskClass,
    /// The task's namespace.
    pub namespace_id: NamespaceId,
}

/// The due tasks of a host.
pub struct Scheduler<T> {
    /// Indexed by [`TaskClass`].
    classes: [Class<T>; 7],
    /// Tasks that may run, and that no worker has taken yet.
    ready: VecDeque<(Share, T)>,
}

struct Class<T> {
    limit: usize,
    /// The namespaces that have a task. Each runs at least one.
    namespaces: HashMap<NamespaceId, NamespaceTasks<T>>,
    waiting: usize,
}

struct NamespaceTasks<T> {
    running: usize,
    waiting: VecDeque<T>,
}

/// Returns the part of a limit on tasks in memory that each of `namespaces` gets. With very many
/// namespaces the parts add up to more, because smaller ones would send every burst through the store.
pub fn fair_part(total: usize, namespaces: usize) -> usize {
    total / namespaces.clamp(1, 128)
}

impl<T> Scheduler<T> {
    /// Takes the limits of [`TaskClass::Transfer`] and [`TaskClass::Timer`].
    pub fn new(transfer_max: usize, timer_max: usize) -> Self {
        let limits = [
            transfer_max,
            timer_max,
            SYNCHRONOUS_MAX,
            SYNCHRONOUS_MAX,
            OUTBOUND_MAX,
            RETENTION_MAX,
            LEDGER_MAX,
        ];
        Self {
            classes: limits.map(|limit| Class {
                limit,
                namespaces: HashMap::default(),
                waiting: 0,
            }),
            ready: VecDeque::new(),
        }
    }

    /// Adds a task, and returns how many tasks became ready.
    pub fn push(&mut self, share: Share, task: T) -> usize {
        let class = &mut self.classes[share.class as usize];
        let tasks = class.namespaces.entry(share.namespace_id.clone());
        let tasks = tasks.or_insert_with(|| NamespaceTasks {
            running: 0,
            waiting: VecDeque::new(),
        });
        if tasks.running < SHARE_MIN && tasks.waiting.is_empty() {
            tasks.running += 1;
            self.ready.push_back((share, task));
            return 1;
        }
        tasks.waiting.push_back(task);
        class.waiting += 1;
        self.admit(&share, 0)
    }

    /// Whether the namespace has used its part of `total`, the waiting tasks that a class may hold.
    pub fn is_full(&self, share: &Share, total: usize) -> bool {
        let class = &self.classes[share.class as usize];
        let limit = fair_part(total, class.namespaces.len());
        limit <= class.waiting
            && (class.namespaces.get(&share.namespace_id)).is_some_and(|n| limit <= n.waiting.len())
    }

    /// Takes the next ready task.
    pub fn pop(&mut self) -> Option<(Share, T)> {
        self.ready.pop_front()
    }

    /// Notes the end of a task, and returns how many tasks became ready.
    pub fn finish(&mut self, share: &Share) -> usize {
        self.admit(share, 1)
    }

    /// Returns the number of tasks of these classes that no worker has taken.
    pub fn waiting(&self, classes: &[TaskClass]) -> usize {
        let ready = self.ready.iter().filter(|r| classes.contains(&r.0.class));
        let waiting = classes.iter().map(|c| self.classes[*c as usize].waiting);
        ready.count() + waiting.sum::<usize>()
    }

    fn admit(&mut self, share: &Share, finished: usize) -> usize {
        let size = self.share_size(share.class);
        let class = &mut self.classes[share.class as usize];
        let Some(tasks) = class.namespaces.get_mut(&share.namespace_id) else {
            return 0;
        };
        tasks.running -= finished;
        let count = size.saturating_sub(tasks.running).min(tasks.waiting.len());
        let admitted = tasks.waiting.drain(..count);
        self.ready
            .extend(admitted.map(|task| (share.clone(), task)));
        tasks.running += count;
        class.waiting -= count;
        if tasks.running == 0 {
            class.namespaces.remove(&share.namespace_id);
        }
        count
    }

    fn share_size(&self, class: TaskClass) -> usize {
        let has_backlog = |class: TaskClass| 0 < self.classes[class as usize].waiting;
        if matches!(class, TaskClass::Retention | TaskClass::Ledger)
            && (has_backlog(TaskClass::Transfer) || has_backlog(TaskClass::Timer))
        {
            return SHARE_MIN;
        }
        let class = &self.classes[class as usize];
        (class.limit / class.namespaces.len().max(1)).max(SHARE_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn share(class: TaskClass, namespace: &str) -> Share {
        Share {
            class,
            namespace_id: namespace.into(),
        }
    }

    fn push_all(scheduler: &mut Scheduler<usize>, share: &Share, count: usize) -> usize {
        (0..count).map(|n| scheduler.push(share.clone(), n)).sum()
    }

    #[test]
    fn namespaces_share_the_limit_and_never_wait_for_each_other() {
        let mut scheduler = Scheduler::new(16, 16);
        let [batch, shop] = ["batch", "shop"].map(|name| share(TaskClass::Transfer, name));
        assert_eq!(push_all(&mut scheduler, &batch, 100), 16);
        assert_eq!(push_all(&mut scheduler, &shop, 9), 8);
        let admitted = Vec::from_iter((0..10).map(|_| scheduler.finish(&batch)));
        assert_eq!(admitted, [0, 0, 0, 0, 0, 0, 0, 0, 1, 1]);

        assert_eq!((0..9).map(|_| scheduler.finish(&shop)).sum::<usize>(), 1);
        assert_eq!(scheduler.finish(&batch), 9, "it has the whole limit again");
        assert_eq!(scheduler.waiting(&[TaskClass::Transfer]), 109);
        let ready = std::iter::from_fn(|| scheduler.pop()).filter(|(share, _)| *share == batch);
        assert!(ready.map(|(_, n)| n).eq(0..27));
    }

    #[test]
    fn retention_yields_while_other_tasks_wait() {
        let mut scheduler = Scheduler::new(4, 4);
        let timers = share(TaskClass::Timer, "shop");
        let retention = share(TaskClass::Retention, "batch");
        assert_eq!(push_all(&mut scheduler, &timers, 5), 4);
        assert_eq!(push_all(&mut scheduler, &retention, 1_000), SHARE_MIN);
        assert_eq!(scheduler.finish(&timers), 1);
        assert_eq!(scheduler.finish(&retention), RETENTION_MAX - SHARE_MIN + 1);
    }
}
