//! Orders the last responses to a worker that shuts down.
//!
//! The SDKs that are built on Temporal's Core take the first empty response after `ShutdownWorker`
//! as the end of their activity or Nexus polls. They drop a task that another poll returns later,
//! and that task is then lost until it times out. So the empty responses must leave last.

use std::time::Duration;

use proto_ids::maps::HashMap;
use tokio::{sync::watch, time::sleep};

/// How long an empty response stays behind a task, so that it does not overtake the task in a
/// frontend or in the SDK. It also covers a quick start on another matching host.
const TASK_HEAD_START: Duration = Duration::from_millis(50);

/// The number of polls that may still return a task, by worker instance key.
#[derive(Default)]
pub(crate) struct OpenPolls(watch::Sender<HashMap<String, usize>>);

/// Counts as an open poll until it is dropped.
#[must_use]
pub(crate) struct OpenPoll<'a> {
    polls: &'a OpenPolls,
    worker_key: &'a str,
}

impl OpenPolls {
    /// Returns `None` for a worker without a key, whose polls `ShutdownWorker` does not end.
    pub(crate) fn open<'a>(&'a self, worker_key: &'a str) -> Option<OpenPoll<'a>> {
        if worker_key.is_empty() {
            return None;
        }
        self.0.send_if_modified(|counts| {
            *counts.entry(worker_key.to_owned()).or_default() += 1;
            false
        });
        Some(OpenPoll {
            polls: self,
            worker_key,
        })
    }
}

impl OpenPoll<'_> {
    /// Closes this poll, and waits until the tasks of the worker's other polls have left.
    pub(crate) async fn close_last(self) {
        let Self { polls, worker_key } = self;
        drop(self);
        let mut counts = polls.0.subscribe();
        // This cannot fail, because `polls` is the sender.
        let _ = counts.wait_for(|it| !it.contains_key(worker_key)).await;
        sleep(TASK_HEAD_START).await;
    }
}

impl Drop for OpenPoll<'_> {
    fn drop(&mut self) {
        self.polls
            .0
            .send_if_modified(|counts| match counts.get_mut(self.worker_key) {
                Some(count) if 1 < *count => {
                    *count -= 1;
                    false
                }
                _ => counts.remove(self.worker_key).is_some(),
            });
    }
}
