//! Reads the identity of the server's write-ahead log, which changes with every promotion.

use std::sync::atomic::Ordering;

use schema_store::StoreError;
use sqlx::{Executor as _, PgConnection, Row as _};

use super::{Backend, code, fail};
use crate::pool::Timeline;

/// The name of a log file starts with its timeline. The control file has the timeline too, but only
/// after the next checkpoint. The system identifier differs after a restore into a new server.
const TIMELINE: &str =
    "SELECT system_identifier::TEXT || '/' || left(pg_walfile_name(pg_current_wal_lsn()), 8)
     FROM pg_control_system() WHERE NOT pg_is_in_recovery()";

/// SQLSTATE classes of servers that do not offer these functions, or not to this user.
const UNSUPPORTED: [&str; 3] = ["0A", "42", "55"];

impl Backend {
    pub(super) async fn read_timeline(&self) -> Result<Option<String>, StoreError> {
        if self.hides_timeline.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let mut conn = self.db.read().await?;
        let read = sqlx::query_scalar::<_, String>(TIMELINE).fetch_optional(&mut *conn);
        match read.await {
            Ok(Some(timeline)) => Ok(Some(timeline)),
            Ok(None) => Err(StoreError::Unavailable(
                "PostgreSQL is in recovery: connectAddr must lead to the primary".to_owned(),
            )),
            Err(error) if is_unsupported(&error) => {
                if !self.hides_timeline.swap(true, Ordering::Relaxed) {
                    tracing::warn!(%error, "cannot read the PostgreSQL timeline; the promotion of a \
                        replica may go undetected if this process restarts at the same time");
                }
                Ok(None)
            }
            Err(error) => Err(fail(error)),
        }
    }
}

/// Reads the timeline on a new connection. A standby has none.
pub(super) async fn of_server(conn: &mut PgConnection) -> sqlx::Result<Option<Timeline>> {
    let name: String = match conn.fetch_all(TIMELINE).await {
        Ok(rows) if !rows.is_empty() => rows[0].try_get(0)?,
        Err(error) if !is_unsupported(&error) => return Err(error),
        _ => return Ok(None),
    };
    Ok(name.split_once('/').and_then(|(system, number)| {
        Some(Timeline {
            origin: system.to_owned(),
            number: u64::from_str_radix(number, 16).ok()?,
            ..Timeline::default()
        })
    }))
}

fn is_unsupported(error: &sqlx::Error) -> bool {
    code(error).is_some_and(|code| UNSUPPORTED.iter().any(|class| code.starts_with(class)))
}
