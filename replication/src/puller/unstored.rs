//! The tasks that a stream has received and not yet stored.
//!
//! They outlive their connection. Its sender may have died, and then a collected task is the only
//! copy of events that would have been stored by now without the delay.

use super::{applying::Applying, collecting::Collecting, stream::PullStream};

pub(super) struct Unstored<'a> {
    stream: &'a PullStream,
    pub collecting: Collecting,
    pub applying: Applying<'a>,
}

impl<'a> Unstored<'a> {
    pub fn new(stream: &'a PullStream) -> Self {
        Self {
            stream,
            collecting: Collecting::default(),
            applying: Applying::new(stream),
        }
    }

    pub fn len(&self) -> usize {
        self.collecting.len() + self.applying.len()
    }

    /// Drops all tasks. None was acknowledged, so the next connection brings them again.
    pub fn clear(&mut self) {
        *self = Self::new(self.stream);
    }

    /// Ends the windows of all collected tasks.
    pub fn release_all(&mut self) {
        self.collecting.release_all(&mut self.applying);
    }

    /// Applies tasks until the collected ones are stored, and drops the others. Dropping the future
    /// loses nothing.
    pub async fn store_collected(&mut self) {
        self.release_all();
        while self.applying.has_collected() && self.applying.next_done().await.is_some() {}
        self.clear();
    }

    /// Stores the collected tasks until `future` is ready. Use this for every wait between two
    /// connections: an attempt that is not polled can keep its workflow locked.
    pub async fn store_during<T>(&mut self, future: impl Future<Output = T>) -> T {
        let mut future = Box::pin(future);
        tokio::select! {
            biased;
            () = self.store_collected() => future.await,
            output = &mut future => output,
        }
    }
}
