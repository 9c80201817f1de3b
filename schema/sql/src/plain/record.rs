//! Keyed records. Names are stored as bytes, so that no collation changes their order or equality.

use async_trait::async_trait;
use bytes::Bytes;
use schema_store::{
    StoreError,
    record::{Record, RecordStore, check_sizes, conflict, key_range},
};

use super::{Backend, execution::limit_of, fail};

fn decode((key, value): (Vec<u8>, Vec<u8>)) -> Result<Record, StoreError> {
    let key = String::from_utf8(key)
        .map_err(|error| StoreError::Corrupt(format!("the key of a record: {error}")))?;
    Ok(Record {
        key,
        value: value.into(),
    })
}

#[async_trait]
impl RecordStore for Backend {
    async fn record_get(&self, collection: &str, key: &str) -> Result<Option<Bytes>, StoreError> {
        let mut conn = self.db.read().await?;
        let value: Option<Vec<u8>> =
            sqlx::query_scalar("SELECT data FROM keyed_record WHERE collection = $1 AND name = $2")
                .bind(collection.as_bytes())
                .bind(key.as_bytes())
                .fetch_optional(&mut *conn)
                .await
                .map_err(fail)?;
        Ok(value.map(Bytes::from))
    }

    async fn record_set(
        &self,
        collection: &str,
        key: &str,
        expected: Option<&[u8]>,
        value: Bytes,
    ) -> Result<(), StoreError> {
        check_sizes(collection, key, &value)?;
        let statement = match expected {
            None => {
                "INSERT INTO keyed_record (data, collection, name) VALUES ($1, $2, $3)
                 ON CONFLICT (collection, name) DO NOTHING"
            }
            Some(_) => {
                "UPDATE keyed_record SET data = $1 WHERE collection = $2 AND name = $3 AND data = $4"
            }
        };
        let mut write = sqlx::query(statement)
            .bind(&value[..])
            .bind(collection.as_bytes())
            .bind(key.as_bytes());
        if let Some(expected) = expected {
            write = write.bind(expected);
        }
        let mut tx = self.db.begin().await?;
        let written = write.execute(tx.conn()).await.map_err(fail)?;
        match written.rows_affected() {
            0 => Err(conflict(collection, key)),
            _ => tx.commit().await,
        }
    }

    async fn record_list(
        &self,
        collection: &str,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Vec<Record>, StoreError> {
        let keys = key_range(prefix, after);
        let mut conn = self.db.read().await?;
        let rows = sqlx::query_as(
            "SELECT name, data FROM keyed_record
             WHERE collection = $1 AND name >= $2 AND name < $3 ORDER BY name LIMIT $4",
        )
        .bind(collection.as_bytes())
        .bind(keys.start)
        .bind(keys.end)
        .bind(limit_of(limit))
        .fetch_all(&mut *conn);
        rows.await.map_err(fail)?.into_iter().map(decode).collect()
    }

    async fn record_delete(
        &self,
        collection: &str,
        key: &str,
        expected: &[u8],
    ) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        let deleted = sqlx::query(
            "DELETE FROM keyed_record WHERE collection = $1 AND name = $2 AND data = $3",
        )
        .bind(collection.as_bytes())
        .bind(key.as_bytes())
        .bind(expected)
        .execute(tx.conn())
        .await
        .map_err(fail)?;
        match deleted.rows_affected() {
            0 => Err(conflict(collection, key)),
            _ => tx.commit().await,
        }
    }
}
