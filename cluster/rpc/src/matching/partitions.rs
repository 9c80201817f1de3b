//! Partitions of task queues, as callers see them. The root partition has the backlog, and with it all order and all rates.
//! The others are places where tasks and polls meet in memory, on other hosts; what finds nobody there is forwarded to the root.
//!
//! The root says with each answer how many partitions there are for the moment. So their number needs no agreement, and no
//! task is left behind when it falls.

use std::{borrow::Cow, time::Duration};

use parking_lot::Mutex;
use proto_ids::maps::HashMap;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::deadline;

/// The header of the root's answers that tells the number of partitions, when it is more than one.
pub const PARTITIONS_HEADER: &str = "meridian-partitions";
/// How long that counts.
const TOLD_FOR: Duration = Duration::from_secs(1);

/// The name of a partition, as Temporal has it. The root, 0, has the queue's own.
pub fn partition_name(queue: &str, partition: i32) -> Cow<'_, str> {
    match partition {
        0 => queue.into(),
        _ => format!("/_sys/{queue}/{partition}").into(),
    }
}

/// A call of one partition.
#[derive(Clone, Copy)]
pub(super) struct Attempt {
    pub(super) partition: i32,
    /// What another partition has taken of the caller's time.
    spent: Duration,
}

impl Attempt {
    /// Leaves the request the time that its caller still has.
    pub(super) fn shorten<T>(self, request: &mut Request<T>) {
        if !self.spent.is_zero()
            && let Some(timeout) = deadline::timeout_of(request.metadata())
        {
            request.set_timeout(timeout.saturating_sub(self.spent));
        }
    }
}

/// The queues that have several partitions now, by the keys of their roots.
#[derive(Default)]
pub(super) struct Partitions(Mutex<HashMap<String, Told>>);

struct Told {
    count: i32,
    at: Instant,
    /// The partition that was used last.
    last: i32,
}

impl Partitions {
    /// Calls the partition whose turn it is, and then the root unless that has matched.
    pub(super) async fn call<A, F>(
        &self,
        root: String,
        call: impl Fn(Attempt) -> F,
        is_matched: fn(&A) -> bool,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let (partition, mut spent) = (self.next(&root), Duration::ZERO);
        if partition != 0 {
            let began = Instant::now();
            match call(Attempt { partition, spent }).await {
                Ok(answer) if is_matched(answer.get_ref()) => return Ok(answer.into_inner()),
                Ok(_) => {}
                // Should the task have been started after all, history refuses the second start.
                Err(error) => {
                    tracing::debug!(root, partition, %error, "a partition did not answer")
                }
            }
            spent = began.elapsed();
        }
        let answer = call(Attempt {
            partition: 0,
            spent,
        })
        .await?;
        let count = answer.metadata().get(PARTITIONS_HEADER);
        self.told(
            root,
            count.and_then(|count| count.to_str().ok()?.parse().ok()),
        );
        Ok(answer.into_inner())
    }

    fn next(&self, root: &str) -> i32 {
        match self.0.lock().get_mut(root) {
            Some(told) if told.at.elapsed() < TOLD_FOR => {
                told.last = (told.last + 1) % told.count;
                told.last
            }
            _ => 0,
        }
    }

    fn told(&self, root: String, count: Option<i32>) {
        let mut all = self.0.lock();
        let last = all.remove(&root).map(|told| told.last);
        let Some(count) = count.filter(|count| *count > 1) else {
            return;
        };
        if last.is_none() {
            all.retain(|_, told| told.at.elapsed() < TOLD_FOR);
        }
        let (at, last) = (Instant::now(), last.unwrap_or(0));
        all.insert(root, Told { count, at, last });
    }
}
