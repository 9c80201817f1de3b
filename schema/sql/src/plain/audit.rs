//! The audit log. Who appends names the number after the newest line that it has seen: of two who have seen the same one, the
//! primary key lets in one.

use async_trait::async_trait;
use schema_store::{
    StoreError,
    audit::{AuditRecord, AuditStore, overtaken},
};

use super::{Backend, execution::limit_of, fail};

fn record((id, data): (i64, Vec<u8>)) -> AuditRecord {
    AuditRecord {
        id,
        data: data.into(),
    }
}

#[async_trait]
impl AuditStore for Backend {
    async fn audit_append(&self, record: AuditRecord) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        let written = sqlx::query(
            "INSERT INTO audit (id, data) SELECT $1, $2
             WHERE $3 = (SELECT coalesce(max(id), 0) + 1 FROM audit) ON CONFLICT (id) DO NOTHING",
        )
        .bind(record.id)
        .bind(&record.data[..])
        .bind(record.id)
        .execute(tx.conn())
        .await
        .map_err(fail)?;
        match written.rows_affected() {
            0 => Err(overtaken(record.id)),
            _ => tx.commit().await,
        }
    }

    async fn audit_last(&self) -> Result<Option<AuditRecord>, StoreError> {
        let mut conn = self.db.read().await?;
        let row = sqlx::query_as("SELECT id, data FROM audit ORDER BY id DESC LIMIT 1")
            .fetch_optional(&mut *conn);
        Ok(row.await.map_err(fail)?.map(record))
    }

    async fn audit_read(&self, after: i64, limit: usize) -> Result<Vec<AuditRecord>, StoreError> {
        let mut conn = self.db.read().await?;
        let rows = sqlx::query_as("SELECT id, data FROM audit WHERE id > $1 ORDER BY id LIMIT $2")
            .bind(after)
            .bind(limit_of(limit))
            .fetch_all(&mut *conn);
        Ok(rows.await.map_err(fail)?.into_iter().map(record).collect())
    }

    async fn audit_trim(&self, through: i64) -> Result<(), StoreError> {
        let newest = self.audit_last().await?.map_or(0, |record| record.id);
        let mut tx = self.db.begin().await?;
        sqlx::query("DELETE FROM audit WHERE id <= $1")
            .bind(through.min(newest - 1))
            .execute(tx.conn())
            .await
            .map_err(fail)?;
        tx.commit().await
    }
}
