//! Cluster and member rows.

use async_trait::async_trait;
use proto_ids::{ClusterName, Timestamp};
use schema_store::{
    StoreError,
    cluster::{ClusterRecord, ClusterStore, MemberRecord, moved},
};

use super::{Backend, Connection, DIALECT, fail};
use crate::{text::Text, visibility_sql::Dialect};

const INSERT: &str = "INSERT INTO cluster (data, name, version) VALUES ($1, $2, $3 + 1) ON CONFLICT (name) DO NOTHING";
const UPDATE: &str =
    "UPDATE cluster SET data = $1, version = version + 1 WHERE name = $2 AND version = $3";

#[async_trait]
impl ClusterStore for Backend {
    async fn cluster_list(&self) -> Result<Vec<ClusterRecord>, StoreError> {
        let mut conn = self.db.read().await?;
        let rows = sqlx::query_as("SELECT name, data, version FROM cluster ORDER BY name")
            .fetch_all(&mut *conn);
        let rows: Vec<(Text, Vec<u8>, i64)> = rows.await.map_err(fail)?;
        let record = |(Text(name), data, version): (Text, Vec<u8>, i64)| ClusterRecord {
            name: name.into(),
            data: data.into(),
            version,
        };
        Ok(rows.into_iter().map(record).collect())
    }

    async fn cluster_put(&self, record: ClusterRecord) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        let sql = if record.version == 0 { INSERT } else { UPDATE };
        let written = sqlx::query(sql)
            .bind(&record.data[..])
            .bind(record.name.as_str())
            .bind(record.version)
            .execute(tx.conn())
            .await
            .map_err(fail)?;
        if written.rows_affected() == 0 {
            return Err(moved(&record));
        }
        tx.commit().await
    }

    async fn cluster_delete(&self, name: &ClusterName) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        sqlx::query("DELETE FROM cluster WHERE name = $1")
            .bind(name.as_str())
            .execute(tx.conn())
            .await
            .map_err(fail)?;
        tx.commit().await
    }

    async fn member_put(&self, record: MemberRecord) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        sqlx::query(
            "INSERT INTO \"member\" (id, data, seen_at) VALUES ($1, $2, $3)
             ON CONFLICT (id) DO UPDATE SET data = excluded.data, seen_at = excluded.seen_at",
        )
        .bind(&record.id)
        .bind(&record.data[..])
        .bind(record.seen_at.nanos())
        .execute(tx.conn())
        .await
        .map_err(fail)?;
        tx.commit().await
    }

    async fn member_list(&self, since: Timestamp) -> Result<Vec<MemberRecord>, StoreError> {
        let mut members = read_members(&mut *self.db.read().await?).await?;
        if members.iter().any(|member| member.seen_at < since) {
            let mut tx = self.db.begin().await?;
            sqlx::query("DELETE FROM \"member\" WHERE seen_at < $1")
                .bind(since.nanos())
                .execute(tx.conn())
                .await
                .map_err(fail)?;
            members = read_members(tx.conn()).await?;
            tx.commit().await?;
        }
        Ok(members)
    }

    async fn member_delete(&self, id: &str) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        sqlx::query("DELETE FROM \"member\" WHERE id = $1")
            .bind(id)
            .execute(tx.conn())
            .await
            .map_err(fail)?;
        tx.commit().await
    }

    async fn cluster_check_health(&self) -> Result<(), StoreError> {
        self.check_health().await
    }

    async fn cluster_timeline(&self) -> Result<Option<String>, StoreError> {
        self.read_timeline().await
    }

    async fn cluster_skip_ids(&self, queue: &str, count: i64) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        if DIALECT == Dialect::Postgres {
            // Commits lock shards in this order too, so the two cannot deadlock.
            sqlx::query("SELECT 1 FROM shard ORDER BY shard_id FOR NO KEY UPDATE")
                .execute(tx.conn())
                .await
                .map_err(fail)?;
        }
        sqlx::query("UPDATE shard SET range_id = range_id + $1")
            .bind(count)
            .execute(tx.conn())
            .await
            .map_err(fail)?;
        sqlx::query(
            "INSERT INTO queue (name, last_id) VALUES ($1, $2)
             ON CONFLICT (name) DO UPDATE SET last_id = queue.last_id + excluded.last_id",
        )
        .bind(queue)
        .bind(count)
        .execute(tx.conn())
        .await
        .map_err(fail)?;
        tx.commit().await
    }

    async fn cluster_restored(&self) -> Result<bool, StoreError> {
        self.read_restored().await
    }

    async fn cluster_restored_settle(&self) -> Result<(), StoreError> {
        self.settle_restored().await
    }
}

/// Reads all member rows. The table's name is quoted because MySQL 8.0.17 reserves it.
pub(super) async fn read_members(conn: &mut Connection) -> Result<Vec<MemberRecord>, StoreError> {
    let rows =
        sqlx::query_as("SELECT id, data, seen_at FROM \"member\" ORDER BY id").fetch_all(conn);
    let rows: Vec<(Text, Vec<u8>, i64)> = rows.await.map_err(fail)?;
    let record = |(Text(id), data, seen_at): (Text, Vec<u8>, i64)| MemberRecord {
        id,
        data: data.into(),
        seen_at: Timestamp::from_nanos(seen_at),
    };
    Ok(rows.into_iter().map(record).collect())
}
