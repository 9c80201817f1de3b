//! Waits for clusters that are starting, or have not yet loaded an earlier change.

use std::{collections::BTreeSet, fmt, time::Duration};

use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use crate::{is_unreachable, output};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(30);
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// Paces a polling loop, and prints what it waits for.
pub(super) struct Waiting {
    started: Instant,
    printed: BTreeSet<String>,
    last_print: Instant,
}

/// A condition that the clusters reach by themselves.
#[derive(Debug)]
pub(super) struct NotYet(pub String);

impl fmt::Display for NotYet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NotYet {}

impl Waiting {
    pub(super) fn start() -> Self {
        Self {
            started: Instant::now(),
            printed: BTreeSet::new(),
            last_print: Instant::now(),
        }
    }

    pub(super) fn has_lasted(&self, limit: Duration) -> bool {
        limit <= self.started.elapsed()
    }

    pub(super) async fn pause(&mut self, causes: impl IntoIterator<Item = String>) {
        if REMINDER_INTERVAL <= self.last_print.elapsed() {
            self.printed.clear();
        }
        for cause in causes {
            // A countdown would fill the screen.
            if self.printed.insert(cause.replace(char::is_numeric, "")) {
                tell!("waiting: {cause}");
                self.last_print = Instant::now();
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Repeats a step for up to `limit`, while its error is temporary.
pub(super) async fn retry<T>(
    limit: Duration,
    step: impl AsyncFn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let mut waiting = Waiting::start();
    loop {
        match limited(step()).await {
            Err(error) if is_temporary(&error) && !waiting.has_lasted(limit) => {
                waiting.pause([output::explain(&error)]).await;
            }
            result => return result,
        }
    }
}

/// Limits one attempt. A frontend whose database hangs keeps its connections alive.
pub(super) async fn limited<T>(
    attempt: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    let result = timeout(ATTEMPT_TIMEOUT, attempt).await;
    result.map_err(|_| Status::unavailable("a cluster did not respond in time"))?
}

pub(super) fn is_temporary(error: &anyhow::Error) -> bool {
    is_unreachable(error)
        || error.is::<NotYet>()
        || status(error).is_some_and(|status| {
            status.code() == Code::NotFound || status.message().starts_with("Invalid cluster name")
        })
}

pub(super) fn status(error: &anyhow::Error) -> Option<&Status> {
    error.chain().find_map(|cause| cause.downcast_ref())
}
