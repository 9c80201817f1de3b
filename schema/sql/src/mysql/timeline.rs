//! Gives MySQL a timeline: a stored name that is replaced when another server has the database.
//!
//! The server's identity alone would not do, because a failback returns to an earlier server.

use std::hash::{BuildHasher, RandomState};

use schema_store::StoreError;

use super::{Backend, Connection, fail};
use crate::text::Text;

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
        let name = format!("{server}/{:016x}", RandomState::new().hash_one(()));
        let start = sqlx::query(START).bind(server).bind(name);
        start.execute(tx.conn()).await.map_err(fail)?;
        let started = read(tx.conn()).await?;
        tx.commit().await?;
        Ok(started)
    }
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
