//! Finds the backends that wait for a lock or a commit, to tell a slow server from a failed one.

use std::time::Duration;

use schema_store::StoreError;
use sqlx::{Connection as _, Executor as _, Row as _};
use tokio::{sync::Mutex, time::Instant};

use super::session::Session;
use crate::pool::Backend;

/// Statements share a result for this long, so that many slow ones cause few connections.
const REUSE_FOR: Duration = Duration::from_secs(1);

/// PostgreSQL 17 changed the case of the event names.
const WAITING: &str = "SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock'
    OR lower(wait_event) IN ('syncrep', 'walsync', 'walwrite')";

/// The waiting backends of a datastore, and when they were read.
#[derive(Default)]
pub(super) struct Waits(Mutex<Option<(Instant, Vec<Backend>)>>);

impl Waits {
    /// Whether the server that `connect` leads to has this backend waiting. False after any error.
    pub(super) async fn contains(
        &self,
        backend: Backend,
        connect: impl Future<Output = Result<Session, StoreError>>,
    ) -> bool {
        let mut last = self.0.lock().await;
        last.take_if(|(at, _)| at.elapsed() >= REUSE_FOR);
        if last.is_none() {
            let waiting = match connect.await {
                Ok(session) => read(session).await.unwrap_or_default(),
                Err(_) => Vec::new(),
            };
            *last = Some((Instant::now(), waiting));
        }
        last.iter().any(|(_, waiting)| waiting.contains(&backend))
    }
}

async fn read(mut session: Session) -> sqlx::Result<Vec<Backend>> {
    let rows = session.conn.fetch_all(WAITING).await?;
    session.conn.close().await?;
    let backend = |row: &sqlx::postgres::PgRow| {
        Ok(Backend {
            process_id: row.try_get(0)?,
            ..session.backend
        })
    };
    rows.iter().map(backend).collect()
}
