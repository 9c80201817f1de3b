//! The end of a write, and what has to wait for it.
//!
//! Two types keep the promise that nothing is told before it is durable. What was decided on the basis of writes
//! under way leaves the lock of its workflow id as a [`Pending`], which gives its value when they have ended well.
//! Tasks and notifications that follow from a write are given out only against [`Committed`], which only the
//! lane can make.

use std::sync::{Arc, OnceLock};

use proto_ids::ShardId;
use tokio::sync::Notify;

use crate::{confirmation::Unconfirmed, error::ShardError};

/// Proof that a batch is stored.
#[derive(Debug)]
pub(crate) struct Committed(());

/// An answer that is not to be seen before the last write it may rest on is durable.
#[must_use]
pub(crate) struct Pending<T> {
    value: T,
    last: Option<Arc<Ticket>>,
}

/// The end of one write, awaited by every caller that saw its effect.
#[derive(Default)]
pub(crate) struct Ticket {
    ended: OnceLock<Result<(), Failure>>,
    notify: Notify,
}

/// The reason why a write did not become durable. No caller was answered with success, and nothing of it remains.
#[derive(Clone, Debug)]
pub(crate) enum Failure {
    /// The shard has another owner.
    Lost(ShardId),
    /// This write, or one it built on, failed.
    Dropped(&'static str),
    /// The store refuses it.
    Rejected(String),
    /// The store has no room for it.
    Full(String),
}

impl Committed {
    /// To be called where the store says that the batch is there, and nowhere else.
    pub(super) fn by_store() -> Self {
        Self(())
    }
}

impl<T> Pending<T> {
    /// A value that rests on the writes up to `last`.
    pub(crate) fn new(value: T, last: Option<Arc<Ticket>>) -> Self {
        Self { value, last }
    }

    /// The value, when everything it rests on is durable.
    pub(crate) async fn durable(self) -> Result<Unconfirmed<T>, ShardError> {
        if let Some(last) = self.last {
            last.wait().await?;
        }
        Ok(Unconfirmed::new(self.value))
    }
}

impl Ticket {
    /// Returns when the write has ended.
    pub(crate) async fn wait(&self) -> Result<(), ShardError> {
        loop {
            let notify = self.notify.notified();
            tokio::pin!(notify);
            notify.as_mut().enable();
            if let Some(ended) = self.ended.get() {
                return ended.clone().map_err(ShardError::from);
            }
            notify.await;
        }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.ended.get().is_some()
    }

    pub(super) fn end(&self, how: Result<&Committed, Failure>) {
        let _ = self.ended.set(how.map(|_| ()));
        self.notify.notify_waiters();
    }
}

impl From<Failure> for ShardError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Lost(shard) => Self::Lost(shard),
            Failure::Dropped(why) => Self::Dropped(why.to_owned()),
            Failure::Rejected(why) => Self::Rejected(why),
            Failure::Full(why) => Self::Unavailable(format!("the store is full: {why}")),
        }
    }
}
