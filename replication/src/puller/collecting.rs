//! Delays a task with events for the window that its sender allows, and joins the run's next events
//! to it. A short run is then stored in one transaction.
//!
//! Invariant: a workflow id has at most one delayed task, and none of its later tasks passes it.

use std::{collections::BTreeMap, time::Duration};

use proto_ids::maps::HashMap;
use proto_messages::time;
use tokio::time::Instant;

use super::{
    applying::Applying,
    joining::{self, Span},
    lanes::Lane,
    stream::{PullStream, Waiting, WorkflowKey},
};
use crate::sender::collection::WINDOW_MAX;

/// When a task's window ends, and its id.
type Due = (Instant, i64);

#[derive(Default)]
pub(super) struct Collecting {
    tasks: HashMap<WorkflowKey, Box<Delayed>>,
    by_due: BTreeMap<Due, WorkflowKey>,
}

struct Delayed {
    waiting: Waiting,
    span: Span,
    due: Due,
}

impl Collecting {
    pub fn len(&self) -> usize {
        self.tasks.len()
    }

    /// Delays a task or passes it on. Returns it if it has become part of an earlier one. It then
    /// counts as done, because the earlier task's id holds back the watermark.
    pub fn push(
        &mut self,
        stream: &PullStream,
        mut waiting: Waiting,
        applying: &mut Applying<'_>,
    ) -> Option<Waiting> {
        let key = waiting.workflow();
        let window = window(stream, &key, &waiting);
        // Without a window, a caller may wait for this very task to be confirmed.
        if window.is_some()
            && let Some(delayed) = self.tasks.get_mut(&key)
            && let Some(span) =
                joining::join(&mut delayed.waiting.task, delayed.span, &waiting.task)
        {
            delayed.span = span;
            if span.closes_run() {
                self.release(&key, applying);
            }
            return Some(waiting);
        }
        self.release(&key, applying);
        if let Some(window) = window
            && let Some(span) = Span::of(&waiting.task).filter(|span| !span.closes_run())
        {
            waiting.was_collected = true;
            let due = (Instant::now() + window, waiting.task.source_task_id);
            self.by_due.insert(due, key.clone());
            self.tasks
                .insert(key, Box::new(Delayed { waiting, span, due }));
        } else {
            applying.push(key, waiting);
        }
        None
    }

    /// When the next window ends.
    pub fn next_due(&self) -> Option<Instant> {
        self.by_due.keys().next().map(|(at, _)| *at)
    }

    /// Passes on the tasks whose window has ended.
    pub fn release_due(&mut self, applying: &mut Applying<'_>) {
        let now = Instant::now();
        while let Some(first) = self
            .by_due
            .first_entry()
            .filter(|first| first.key().0 <= now)
        {
            let key = first.remove();
            self.release(&key, applying);
        }
    }

    pub fn release_all(&mut self, applying: &mut Applying<'_>) {
        while let Some((_, key)) = self.by_due.pop_first() {
            self.release(&key, applying);
        }
    }

    fn release(&mut self, key: &WorkflowKey, applying: &mut Applying<'_>) {
        if let Some((key, delayed)) = self.tasks.remove_entry(key) {
            self.by_due.remove(&delayed.due);
            applying.push(key, delayed.waiting);
        }
    }
}

/// Returns the sender's window, unless a client or a move of the namespace may wait for the task.
fn window(
    stream: &PullStream,
    (namespace_id, _): &WorkflowKey,
    waiting: &Waiting,
) -> Option<Duration> {
    let window = joining::history(&waiting.task)?
        .collection_window
        .as_ref()?;
    let namespace = stream.deps.registry.by_id(namespace_id)?;
    let may_wait = waiting.lane == Lane::First
        && namespace.is_active_in(&stream.cluster)
        && namespace.synchronous().is_none()
        && !namespace.pause.is_on();
    may_wait.then(|| time::duration_from_proto(Some(window)).min(WINDOW_MAX))
}
