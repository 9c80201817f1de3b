//! Gives MySQL a timeline: a stored name that is replaced when another server has the database.
//!
//! The server's identity alone would not do, because a failback returns to an earlier server. A name
//! ends with its number, which orders the timelines. Names from before 0.5.0 have none, and count as 0.

use std::hash::{BuildHasher, RandomState};

use schema_store::StoreError;
use sqlx::Row as _;

use super::{Backend, Connection, error::reported, fail, session::Session};
use crate::{pool::Timeline, text::Text};

/// The first of several concurrent callers chooses the name. Assignments apply from left to right.
const START: &str = "INSERT INTO timeline (id, server, name) VALUES (1, ?, ?)
    ON DUPLICATE KEY UPDATE name = IF(server = VALUES(server), name, VALUES(name)),
        server = VALUES(server)";

impl Backend {
    pub(super) async fn read_timeline(&self) -> Result<Option<String>, StoreError> {
        let stored = read(&mut self.db.take().await?).await?;
        if stored.is_some() {
            return Ok(stored);
        }
        let mut tx = self.db.begin().await?;
        let server = server_of(tx.conn());
        let previous = sqlx::query_scalar("SELECT name FROM timeline WHERE id = ?").bind(1_i64);
        let previous = previous.fetch_optional(tx.conn()).await.map_err(fail)?;
        let number = previous.map_or(0, |Text(name)| number_in(&name).saturating_add(1));
        let name = format!("{server}/{:016x}/{number}", RandomState::new().hash_one(()));
        let start = sqlx::query(START).bind(server).bind(name);
        start.execute(tx.conn()).await.map_err(fail)?;
        let started = read(tx.conn()).await?;
        tx.commit().await?;
        Ok(started)
    }
}

/// Reads the timeline on a new connection. A database that no history host has used has none.
pub(super) async fn of_server(session: &mut Session) -> sqlx::Result<Option<Timeline>> {
    // No database is selected, the user may not read the table, or the schema is not set up.
    let is_absent = |error: &sqlx::Error| {
        reported(error).is_some_and(|error| matches!(error.number(), 1046 | 1142 | 1146))
    };
    let response = match session
        .send("SELECT server, name FROM timeline WHERE id = 1")
        .await
    {
        Err(error) if is_absent(&error) => return Ok(None),
        response => response?,
    };
    let Some(row) = response.into_iter().find_map(|part| part.right()) else {
        return Ok(None);
    };
    let (Text(owner), Text(name)) = (row.try_get(0)?, row.try_get(1)?);
    Ok(Some(Timeline {
        origin: String::new(),
        number: number_in(&name),
        server: Some(session.server.clone()),
        is_pending: owner != session.server,
    }))
}

fn number_in(name: &str) -> u64 {
    let number = name.split('/').nth(2);
    number.and_then(|number| number.parse().ok()).unwrap_or(0)
}

/// Returns the stored name if it belongs to the connection's server.
async fn read(conn: &mut Connection) -> Result<Option<String>, StoreError> {
    let name = sqlx::query_scalar("SELECT name FROM timeline WHERE id = 1 AND server = ?")
        .bind(server_of(conn))
        .fetch_optional(conn);
    Ok(name.await.map_err(fail)?.map(|Text(name)| name))
}

fn server_of(conn: &Connection) -> String {
    conn.session()
        .map(|session| session.server.clone())
        .unwrap_or_default()
}
