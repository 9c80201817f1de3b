//! What a server's backends are doing, as a new connection finds them. This distinguishes a slow
//! statement from a lost connection or a failed server.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::{
    sync::Mutex,
    time::{Instant, timeout},
};

/// Statements share a snapshot for this long, so that many slow ones cause few connections.
pub(super) const REUSE_FOR: Duration = Duration::from_millis(500);
/// Covers the login and one query.
const READ_WITHIN: Duration = Duration::from_secs(2);

/// A process or thread of a database server, which runs the statements of one session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Backend {
    /// Distinguishes this server from the one that replaces it.
    pub(crate) server: i64,
    pub(crate) id: i64,
}

/// What a backend is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Activity {
    /// It waits for its client, or has ended.
    Idle,
    Running,
    /// It waits for a lock or for a durable commit.
    Waiting,
    /// A new connection failed, or led to another server.
    Unknown,
}

/// The backends of one server at one time.
pub(super) struct Snapshot {
    /// The backend that took the snapshot.
    pub(super) reader: Backend,
    /// The backends that are not idle, by id.
    pub(super) busy: BTreeMap<i64, Activity>,
}

/// The last snapshot of a datastore. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Activities(Arc<Mutex<Option<Reading>>>);

struct Reading {
    at: Instant,
    /// `None` if the read failed.
    snapshot: Option<Snapshot>,
}

impl Snapshot {
    fn activity(&self, backend: Backend) -> Activity {
        // A list that is missing its own reader does not show who else is busy.
        if backend.server != self.reader.server || !self.busy.contains_key(&self.reader.id) {
            return Activity::Unknown;
        }
        // A pooler gives a backend to another client only when it is free.
        if backend == self.reader {
            return Activity::Idle;
        }
        self.busy
            .get(&backend.id)
            .copied()
            .unwrap_or(Activity::Idle)
    }
}

impl Activities {
    /// Returns the backend's activity from a recent snapshot, or else from `read`.
    pub(super) async fn of(
        &self,
        backend: Backend,
        read: impl Future<Output = Option<Snapshot>> + Send + 'static,
    ) -> Activity {
        let mut last = self.0.clone().lock_owned().await;
        // In a task, so that the next statement need not log in again if this one ends meanwhile.
        let found = tokio::spawn(async move {
            last.take_if(|reading| REUSE_FOR <= reading.at.elapsed());
            if last.is_none() {
                let snapshot = timeout(READ_WITHIN, read).await.ok().flatten();
                let at = Instant::now();
                *last = Some(Reading { at, snapshot });
            }
            Some(last.as_ref()?.snapshot.as_ref()?.activity(backend))
        });
        found.await.ok().flatten().unwrap_or(Activity::Unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::{Activity::*, *};

    #[test]
    fn an_unlisted_backend_is_idle_only_in_a_complete_list_of_its_own_server() {
        let backend = |server, id| Backend { server, id };
        let mut snapshot = Snapshot {
            reader: backend(1, 10),
            busy: [(10, Running), (11, Waiting)].into(),
        };
        assert_eq!(snapshot.activity(backend(1, 11)), Waiting);
        assert_eq!(snapshot.activity(backend(1, 12)), Idle);
        assert_eq!(snapshot.activity(backend(2, 12)), Unknown);
        snapshot.busy.clear();
        assert_eq!(snapshot.activity(backend(1, 12)), Unknown);
    }
}
