//! The runs of one namespace and shard whose started attempts hold slots of limited task queues.
//!
//! The runs are the only record of the slots. The *slot log* only tells a new owner which runs to
//! read, so that it need not scan the namespace.
//!
//! Invariant: if a stored run has a started attempt in a *complete* task queue, the log lists the
//! run. The commit that stores such an attempt also stores the run's entry, and a trim copies the
//! entries that are still needed. Surplus entries are harmless.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use cluster_core::MutableState;
use proto_ids::{EventId, RunKey};

/// The log is trimmed when it has this many entries more than twice the holders. A new owner reads
/// the run of each entry.
const SURPLUS_MAX: usize = 8;
/// A trim stops before the page that would make it copy more entries.
const COPIED_MAX: usize = 128;

/// An attempt that holds a slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartedAttempt {
    /// Its task queue.
    pub task_queue: String,
    /// Its activity, which has at most one started attempt.
    pub scheduled_event_id: EventId,
    /// Empty for none.
    pub fairness_key: String,
    /// For operators.
    pub activity_id: String,
    /// For operators: no timeout frees the slot meanwhile.
    pub is_paused: bool,
}

/// A committed change of one slot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotEvent {
    /// The attempt has started, or its description has changed.
    Taken(RunKey, StartedAttempt),
    /// The attempt has ended.
    Freed(RunKey, StartedAttempt),
}

/// The change of the slot log that a commit must contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogChange {
    /// Appends a page.
    Append(LogAppend),
    /// Deletes the log, because the namespace has no limit any more.
    Clear,
}

/// A new page of the slot log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogAppend {
    /// Its entries.
    pub runs: Vec<RunKey>,
    /// Replaces the complete task queues of earlier pages.
    pub complete: Option<BTreeSet<String>>,
    /// The pages up to this position are deleted.
    pub trim: Option<i64>,
    /// The index's revision when `complete` was read.
    revision: u64,
}

/// Whether the index has all started attempts of a task queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Coverage {
    /// The task queue was limited when the shard was acquired, so the log will tell.
    AsLogged,
    /// Attempts that started before the limit are missing until a scan has read every run.
    Counting,
    Complete,
}

#[derive(Debug)]
struct Holder {
    /// The page with the run's entry.
    position: i64,
    attempts: Vec<StartedAttempt>,
}

#[derive(Debug)]
struct Page {
    position: i64,
    runs: Vec<RunKey>,
}

/// The started attempts as of the last commit, and the state of their log.
#[derive(Debug, Default)]
pub struct SlotIndex {
    queues: BTreeMap<String, Coverage>,
    holders: BTreeMap<RunKey, Holder>,
    pages: VecDeque<Page>,
    /// The sum of the pages' weights.
    entries: usize,
    /// Rises with each change of `queues`.
    revision: u64,
    /// The revision whose complete queues the log has. `None` until the log is loaded.
    logged_revision: Option<u64>,
}

impl Page {
    /// Pages without entries must be trimmed too.
    fn weight(&self) -> usize {
        self.runs.len().max(1)
    }
}

impl SlotIndex {
    /// Returns the index of a shard that has just been acquired, and has written nothing yet.
    pub fn at_acquisition(limited: &BTreeSet<String>) -> Self {
        let as_logged = |name: &String| (name.clone(), Coverage::AsLogged);
        Self {
            queues: limited.iter().map(as_logged).collect(),
            ..Self::default()
        }
    }

    /// Whether it follows exactly these task queues.
    pub fn follows(&self, limited: &BTreeSet<String>) -> bool {
        self.queues.keys().eq(limited)
    }

    /// Follows these task queues from now on. Returns those that it no longer follows.
    pub fn follow(&mut self, limited: &BTreeSet<String>) -> Vec<String> {
        let removed = self.queues.extract_if(.., |it, _| !limited.contains(it));
        let removed = removed.map(|(name, _)| name).collect();
        for name in limited {
            let coverage = self.queues.entry(name.clone());
            coverage.or_insert(Coverage::Counting);
        }
        self.revision += 1;
        removed
    }

    /// Returns the attempts of a run that hold slots. Those of a zombie hold none, because nothing
    /// would time them out.
    pub fn attempts_of(&self, run: &MutableState) -> Vec<StartedAttempt> {
        if !run.is_running() || run.execution_info.zombie {
            return Vec::new();
        }
        let holding = (run.activities.values())
            .filter(|it| it.is_started() && self.queues.contains_key(it.slot_task_queue()));
        Vec::from_iter(holding.map(|activity| StartedAttempt {
            task_queue: activity.slot_task_queue().to_owned(),
            scheduled_event_id: activity.scheduled_event_id,
            fairness_key: (activity.slot_fairness_key(run.start.priority.as_ref())).to_owned(),
            activity_id: activity.activity_id.clone(),
            is_paused: activity.pause.is_some(),
        }))
    }

    /// Whether [`Self::finish_load`] was called.
    pub fn is_loaded(&self) -> bool {
        self.logged_revision.is_some()
    }

    /// Takes the pages of earlier owners, after this owner has committed each of their runs that
    /// holds a slot. `complete` is from the last page that has it.
    pub fn finish_load(&mut self, pages: Vec<(i64, Vec<RunKey>)>, complete: &BTreeSet<String>) {
        if self.is_loaded() {
            return;
        }
        for (position, runs) in pages.into_iter().rev() {
            let page = Page { position, runs };
            self.entries += page.weight();
            self.pages.push_front(page);
        }
        for (name, coverage) in &mut self.queues {
            if *coverage == Coverage::AsLogged && complete.contains(name) {
                *coverage = Coverage::Complete;
            } else {
                *coverage = Coverage::Counting;
            }
        }
        self.logged_revision = Some(self.revision);
        if self.complete() != *complete {
            self.revision += 1;
        }
    }

    /// Whether any task queue needs a scan of the namespace.
    pub fn needs_scan(&self) -> bool {
        self.queues.values().any(|it| *it == Coverage::Counting)
    }

    /// Notes the end of a scan that began after the last [`Self::follow`].
    pub fn finish_scan(&mut self) {
        for coverage in self.queues.values_mut() {
            *coverage = Coverage::Complete;
        }
        self.revision += 1;
    }

    /// Whether all started attempts of a task queue are known.
    pub fn is_complete(&self, task_queue: &str) -> bool {
        self.queues.get(task_queue) == Some(&Coverage::Complete)
    }

    /// Returns the known attempts of a task queue; `None` if they cannot be relied on.
    pub fn holders(&self, task_queue: &str) -> Option<Vec<(RunKey, StartedAttempt)>> {
        if !self.is_loaded() || !self.queues.contains_key(task_queue) {
            return None;
        }
        let all = (self.holders.iter())
            .flat_map(|(run, holder)| holder.attempts.iter().map(move |attempt| (run, attempt)));
        let own = all.filter(|(_, attempt)| attempt.task_queue == task_queue);
        Some(Vec::from_iter(
            own.map(|(run, it)| (run.clone(), it.clone())),
        ))
    }

    /// Whether the log needs a change, also if no run is written.
    pub fn is_log_outdated(&self) -> bool {
        self.queues.is_empty() || self.logged_revision.is_some_and(|it| it != self.revision)
    }

    /// Returns the change of the log for a commit that leaves these runs with these attempts.
    pub fn plan(&self, writes: &[(RunKey, Vec<StartedAttempt>)]) -> Option<LogChange> {
        if self.queues.is_empty() {
            return Some(LogChange::Clear);
        }
        let new = (writes.iter())
            .filter(|(run, attempts)| !attempts.is_empty() && !self.holders.contains_key(run));
        let mut append = LogAppend {
            runs: new.map(|(run, _)| run.clone()).collect(),
            revision: self.revision,
            ..LogAppend::default()
        };
        // Before the load, the earlier pages may be the only entries of some runs.
        if self.is_loaded() && 2 * self.holders.len() + SURPLUS_MAX < self.entries {
            self.plan_trim(&mut append);
        }
        if append.trim.is_some() || self.is_log_outdated() {
            append.complete = Some(self.complete());
        }
        let is_needed = !append.runs.is_empty() || append.complete.is_some();
        is_needed.then_some(LogChange::Append(append))
    }

    /// Takes a stored commit, with the planned change and its position. Returns what it has changed.
    pub fn commit(
        &mut self,
        writes: Vec<(RunKey, Vec<StartedAttempt>)>,
        change: Option<(i64, LogChange)>,
    ) -> Vec<SlotEvent> {
        match change {
            Some((_, LogChange::Clear)) => {
                // A task queue that was limited since the plan is still counting, and its scan
                // reads these runs later.
                self.holders.clear();
                self.pages.clear();
                self.entries = 0;
                return Vec::new();
            }
            Some((position, LogChange::Append(append))) => self.append(position, append),
            None => {}
        }
        let mut events = Vec::new();
        for (run, attempts) in writes {
            let Some(holder) = self.holders.get_mut(&run) else {
                debug_assert!(attempts.is_empty(), "{run} holds slots without an entry");
                continue;
            };
            let before = std::mem::replace(&mut holder.attempts, attempts);
            differences(&run, before, &holder.attempts, &mut events);
            if holder.attempts.is_empty() {
                self.holders.remove(&run);
            }
        }
        events
    }

    fn complete(&self) -> BTreeSet<String> {
        let complete = self.queues.keys().filter(|name| self.is_complete(name));
        complete.cloned().collect()
    }

    fn plan_trim(&self, append: &mut LogAppend) {
        let mut copied = 0;
        for page in &self.pages {
            let is_needed = |run: &&RunKey| {
                (self.holders.get(*run)).is_some_and(|it| it.position == page.position)
            };
            let needed = Vec::from_iter(page.runs.iter().filter(is_needed));
            copied += needed.len();
            if COPIED_MAX < copied && append.trim.is_some() {
                return;
            }
            append.runs.extend(needed.into_iter().cloned());
            append.trim = Some(page.position);
        }
    }

    fn append(&mut self, position: i64, append: LogAppend) {
        let is_trimmed = |page: &mut Page| Some(page.position) <= append.trim;
        while let Some(page) = self.pages.pop_front_if(is_trimmed) {
            self.entries -= page.weight();
        }
        for run in &append.runs {
            let holder = self.holders.entry(run.clone()).or_insert(Holder {
                position,
                attempts: Vec::new(),
            });
            holder.position = position;
        }
        if append.complete.is_some() {
            self.logged_revision = Some(append.revision);
        }
        let page = Page {
            position,
            runs: append.runs,
        };
        self.entries += page.weight();
        self.pages.push_back(page);
    }
}

/// Adds the events that lead from one list of a run's attempts to another.
fn differences(
    run: &RunKey,
    before: Vec<StartedAttempt>,
    after: &[StartedAttempt],
    events: &mut Vec<SlotEvent>,
) {
    let by_activity = before.into_iter().map(|it| (it.scheduled_event_id, it));
    let mut ended = BTreeMap::from_iter(by_activity);
    for attempt in after {
        match ended.remove(&attempt.scheduled_event_id) {
            Some(earlier) if earlier == *attempt => continue,
            Some(earlier) if earlier.task_queue != attempt.task_queue => {
                events.push(SlotEvent::Freed(run.clone(), earlier));
            }
            _ => {}
        }
        events.push(SlotEvent::Taken(run.clone(), attempt.clone()));
    }
    let freed = ended.into_values();
    events.extend(freed.map(|attempt| SlotEvent::Freed(run.clone(), attempt)));
}
