//! The wait list: tasks that can only go on when something changes: the run, the namespace's active cluster, or the
//! time. A change that comes while a task is being executed counts as one that comes after it began to wait.

use proto_ids::{NamespaceId, RunKey, maps::HashMap};

/// A run is crowded while more of its tasks than this wait or are being executed.
const CROWD: usize = 8;

/// The tasks of a shard that wait for a change.
pub struct WaitList<T> {
    next: u64,
    /// Changes of namespaces so far.
    namespaces: u64,
    /// By namespace, so that a failover does not visit the tasks of other namespaces.
    waiting: HashMap<NamespaceId, HashMap<RunKey, Vec<(u64, T)>>>,
    /// The tasks that no change of their run wakes, by ticket.
    sleeping: HashMap<NamespaceId, HashMap<u64, T>>,
    len: usize,
    /// Runs with a task that is being executed.
    observed: HashMap<RunKey, Observed>,
}

#[derive(Default)]
struct Observed {
    tasks: usize,
    /// Changes of the run since the first of them.
    changes: u64,
}

/// The changes up to the moment when the execution of a task began. Each is ended with [`WaitList::end`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observation {
    changes: u64,
    namespaces: u64,
}

impl<T> Default for WaitList<T> {
    fn default() -> Self {
        Self {
            next: 0,
            namespaces: 0,
            waiting: HashMap::default(),
            sleeping: HashMap::default(),
            len: 0,
            observed: HashMap::default(),
        }
    }
}

impl<T> WaitList<T> {
    /// Begins to observe the run of a task that is about to be executed, and its namespace: no change from here on
    /// is missed.
    pub fn observe(&mut self, run: &RunKey) -> Observation {
        let observed = self.observed.entry(run.clone()).or_default();
        observed.tasks += 1;
        Observation {
            changes: observed.changes,
            namespaces: self.namespaces,
        }
    }

    /// Ends an observation.
    pub fn end(&mut self, run: &RunKey) {
        let Some(observed) = self.observed.get_mut(run) else {
            return;
        };
        observed.tasks = observed.tasks.saturating_sub(1);
        if observed.tasks == 0 {
            self.observed.remove(run);
        }
    }

    /// Whether the run or a namespace has changed since the observation began.
    pub fn has_changed(&self, run: &RunKey, since: Observation) -> bool {
        self.namespaces != since.namespaces
            || (self.observed.get(run)).is_some_and(|observed| observed.changes != since.changes)
    }

    /// Makes a task wait; returns its ticket. Gives the task back when something changed since the observation
    /// began.
    pub fn wait(&mut self, run: &RunKey, since: Observation, task: T) -> Result<u64, T> {
        if self.has_changed(run, since) {
            return Err(task);
        }
        self.next += 1;
        let ticket = self.next;
        let runs = self.waiting.entry(run.namespace_id.clone()).or_default();
        // Most runs have one waiting task, and the default capacity is four.
        let tasks = runs.entry(run.clone());
        tasks
            .or_insert_with(|| Vec::with_capacity(1))
            .push((ticket, task));
        self.len += 1;
        Ok(ticket)
    }

    /// Whether waking all of the run's tasks would be a large part of the cost of each change.
    pub fn is_crowded(&self, run: &RunKey) -> bool {
        let waiting = self
            .waiting
            .get(&run.namespace_id)
            .and_then(|runs| runs.get(run));
        let executing = self.observed.get(run).map_or(0, |observed| observed.tasks);
        CROWD < waiting.map_or(0, Vec::len) + executing
    }

    /// Like [`Self::wait`], but only a change of the namespace or [`Self::release`] wakes the task.
    pub fn sleep(&mut self, run: &RunKey, since: Observation, task: T) -> Result<u64, T> {
        if self.namespaces != since.namespaces {
            return Err(task);
        }
        self.next += 1;
        let tasks = self.sleeping.entry(run.namespace_id.clone()).or_default();
        tasks.insert(self.next, task);
        self.len += 1;
        Ok(self.next)
    }

    /// Notes that the run changed; returns the tasks that waited for it.
    pub fn wake(&mut self, run: &RunKey) -> Vec<T> {
        if let Some(observed) = self.observed.get_mut(run) {
            observed.changes += 1;
        }
        if self.is_empty() {
            return Vec::new();
        }
        let runs = self.waiting.get_mut(&run.namespace_id);
        let woken = runs.and_then(|runs| runs.remove(run)).unwrap_or_default();
        self.len -= woken.len();
        woken.into_iter().map(|(_, task)| task).collect()
    }

    /// Notes that the namespaces for which `changed` holds changed; returns the tasks that waited for them.
    pub fn wake_namespaces(&mut self, changed: impl Fn(&NamespaceId) -> bool) -> Vec<T> {
        let mut woken = Vec::new();
        self.namespaces += 1;
        self.waiting.retain(|id, runs| {
            if changed(id) {
                let tasks = runs.drain().flat_map(|(_, tasks)| tasks);
                woken.extend(tasks.map(|(_, task)| task));
            }
            !runs.is_empty()
        });
        for (_, tasks) in self.sleeping.extract_if(|id, _| changed(id)) {
            woken.extend(tasks.into_values());
        }
        self.len -= woken.len();
        woken
    }

    /// Releases one task because its time is up, if it waits still.
    pub fn release(&mut self, run: &RunKey, ticket: u64) -> Option<T> {
        let sleeping = self.sleeping.get_mut(&run.namespace_id);
        if let Some(task) = sleeping.and_then(|tasks| tasks.remove(&ticket)) {
            self.len -= 1;
            return Some(task);
        }
        let runs = self.waiting.get_mut(&run.namespace_id)?;
        let tasks = runs.get_mut(run)?;
        let at = tasks.iter().position(|(t, _)| *t == ticket)?;
        let (_, task) = tasks.swap_remove(at);
        if tasks.is_empty() {
            runs.remove(run);
        }
        self.len -= 1;
        Some(task)
    }

    /// Tasks that wait.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether no task waits.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Drops all tasks that wait. Executions under way stay observed.
    pub fn clear(&mut self) {
        self.waiting.clear();
        self.sleeping.clear();
        self.len = 0;
    }
}
