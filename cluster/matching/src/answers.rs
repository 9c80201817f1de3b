//! Callers that wait for a worker's answer: to a query, or to a Nexus task.

use parking_lot::Mutex;
use proto_ids::maps::HashMap;
use tokio::sync::oneshot;

/// Those that wait for an answer of one type, by the id of their task.
pub(crate) struct Answers<T>(Mutex<HashMap<String, oneshot::Sender<T>>>);

/// Keeps a caller registered.
pub(crate) struct Expected<'a, T> {
    answers: &'a Answers<T>,
    id: String,
}

impl<T> Answers<T> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    /// Registers a caller; dropping the guard forgets it.
    pub(crate) fn expect(&self, id: &str) -> (Expected<'_, T>, oneshot::Receiver<T>) {
        let (send, receive) = oneshot::channel();
        self.0.lock().insert(id.to_owned(), send);
        (
            Expected {
                answers: self,
                id: id.to_owned(),
            },
            receive,
        )
    }

    /// Delivers a worker's answer; false when no caller waits for it any more.
    pub(crate) fn deliver(&self, id: &str, answer: T) -> bool {
        let waiting = self.0.lock().remove(id);
        waiting.is_some_and(|caller| caller.send(answer).is_ok())
    }
}

impl<T> Drop for Expected<'_, T> {
    fn drop(&mut self) {
        self.answers.0.lock().remove(&self.id);
    }
}
