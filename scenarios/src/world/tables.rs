//! The rows of an embedded or simulated store, changed behind the server's back as a failing disk or a careless hand would.

use std::path::Path;

use scenarios_sim::{MemoryStore, RowKey};
use sqlx::SqliteConnection;

mod sqlite;

/// A beginning that no record of the server has.
const GARBAGE: [u8; 9] = [0xff; 9];

/// Where bytes lie, for a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// Tasks of a run that are done in order.
    Outbox,
    /// Timers of a run.
    Timer,
    /// The state of a run.
    Run,
}

/// A stored value and where it lies.
#[derive(Clone, Debug)]
pub(crate) struct Value {
    key: Key,
    bytes: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Key {
    File(sqlite::Key),
    Simulated(RowKey),
}

/// An open store.
pub(crate) enum Tables {
    File(SqliteConnection),
    Simulated(MemoryStore),
}

impl Tables {
    /// The file must exist; whether its server runs does not matter.
    pub(crate) async fn open(file: &Path) -> anyhow::Result<Self> {
        sqlite::open(file).await.map(Self::File)
    }

    /// The rows of a run.
    pub(crate) async fn of_run(&mut self, place: Place, run: &str) -> anyhow::Result<Vec<Value>> {
        let mut rows = self.rows(place).await?;
        rows.retain(|row| match &row.key {
            Key::File(key) if place == Place::Run => key.run_id == run,
            Key::Simulated(RowKey::Run(_, key)) => key.run_id.as_str() == run,
            _ => row
                .bytes
                .windows(run.len())
                .any(|part| part == run.as_bytes()),
        });
        Ok(rows)
    }

    /// Whether the row is there.
    pub(crate) async fn has(&mut self, value: &Value) -> anyhow::Result<bool> {
        let rows = self.rows(value.key.place()).await?;
        Ok(rows.iter().any(|row| row.key == value.key))
    }

    async fn rows(&mut self, place: Place) -> anyhow::Result<Vec<Value>> {
        Ok(match self {
            Self::File(file) => {
                let rows = sqlite::rows(file, place).await?.into_iter();
                rows.map(|(key, bytes)| Value {
                    key: Key::File(key),
                    bytes,
                })
                .collect()
            }
            Self::Simulated(store) => {
                let rows = store.copy().rows().into_iter();
                let rows = rows.map(|(key, bytes)| Value {
                    key: Key::Simulated(key),
                    bytes: bytes.into(),
                });
                rows.filter(|row| row.key.place() == place).collect()
            }
        })
    }

    /// Makes a value unreadable as a whole.
    pub(crate) async fn spoil(&mut self, value: &Value) -> anyhow::Result<()> {
        self.put(value, &GARBAGE).await
    }

    /// Takes the end of a value away, as a write that was cut: who it belongs to can still be read.
    pub(crate) async fn cut(&mut self, value: &Value) -> anyhow::Result<()> {
        let kept = value.bytes.len().saturating_sub(3);
        self.put(value, &value.bytes[..kept]).await
    }

    /// Puts the value back as it was.
    pub(crate) async fn mend(&mut self, value: &Value) -> anyhow::Result<()> {
        self.put(value, &value.bytes).await
    }

    async fn put(&mut self, value: &Value, bytes: &[u8]) -> anyhow::Result<()> {
        let is_there = match (self, &value.key) {
            (Self::File(file), Key::File(key)) => sqlite::overwrite(file, key, bytes).await?,
            (Self::Simulated(store), Key::Simulated(key)) => {
                store.overwrite(key.clone(), bytes.to_vec().into())
            }
            _ => false,
        };
        anyhow::ensure!(is_there, "there is no such row: {:?}", value.key);
        Ok(())
    }

    /// From now on lists refuse every row of a workflow id that begins so; without a prefix they take all again.
    pub(crate) async fn refuse_lists(&mut self, prefix: Option<&str>) -> anyhow::Result<()> {
        match self {
            Self::File(file) => sqlite::refuse_lists(file, prefix).await?,
            Self::Simulated(store) => store.refuse_visibility(prefix.map(str::to_owned)),
        }
        Ok(())
    }
}

impl Key {
    fn place(&self) -> Place {
        match self {
            Self::File(key) => key.place,
            Self::Simulated(RowKey::Outbox(..)) => Place::Outbox,
            Self::Simulated(RowKey::Timer(..)) => Place::Timer,
            Self::Simulated(RowKey::Run(..)) => Place::Run,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(tables: &mut Tables) -> &mut SqliteConnection {
        match tables {
            Tables::File(file) => file,
            Tables::Simulated(_) => panic!("not a file"),
        }
    }

    async fn tables() -> (tempfile::TempDir, Tables) {
        let folder = tempfile::tempdir().expect("folder");
        let path = folder.path().join("some.db");
        std::fs::write(&path, b"").expect("file");
        let mut tables = Tables::open(&path).await.expect("open");
        let made = sqlx::raw_sql(
            "CREATE TABLE outbox (shard_id INTEGER, last_task_id INTEGER, data BLOB);
             CREATE TABLE visibility (workflow_id TEXT);
             INSERT INTO outbox VALUES (1, 7, CAST('..run-a......' AS BLOB)), (1, 8, CAST('..run-b..' AS BLOB))",
        );
        made.execute(file(&mut tables)).await.expect("tables");
        (folder, tables)
    }

    #[tokio::test]
    async fn a_row_is_spoilt_cut_and_mended() {
        let (_folder, mut tables) = tables().await;
        let found = tables.of_run(Place::Outbox, "run-a").await.expect("found");
        assert_eq!(found.len(), 1);
        assert!(tables.has(&found[0]).await.expect("looked"));
        tables.spoil(&found[0]).await.expect("spoilt");
        let again = tables.of_run(Place::Outbox, "run-a").await.expect("looked");
        assert!(again.is_empty());
        tables.mend(&found[0]).await.expect("mended");
        tables.cut(&found[0]).await.expect("cut");
        let cut = tables.of_run(Place::Outbox, "run-a").await.expect("looked");
        assert_eq!(cut[0].bytes, b"..run-a...");
    }

    #[tokio::test]
    async fn lists_refuse_the_rows_they_are_told_to() {
        let (_folder, mut tables) = tables().await;
        tables.refuse_lists(Some("poison-")).await.expect("trigger");
        let mut put = async |id: &str| {
            let put = sqlx::query("INSERT INTO visibility VALUES ($1)").bind(id.to_owned());
            put.execute(file(&mut tables)).await.is_ok()
        };
        assert!(put("order-1").await);
        assert!(!put("poison-1").await);
    }
}
