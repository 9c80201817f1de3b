//! Shard rows.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{RangeId, ShardId, Timestamp};
use schema_store::{
    StoreError,
    shard::{ShardRecord, ShardStore},
};

use super::{Backend, DIALECT, fail};
use crate::{text::Text, visibility_sql::Dialect};

/// On PostgreSQL, the positions are in `shard_progress` until the next acquisition moves them.
const GET: &str = match DIALECT {
    Dialect::Postgres => {
        "SELECT range_id, owner, coalesce(
             (SELECT state FROM shard_progress WHERE shard_id = $1 ORDER BY revision DESC LIMIT 1), state
         ), acquired_at FROM shard WHERE shard_id = $1"
    }
    _ => "SELECT range_id, owner, state, acquired_at FROM shard WHERE shard_id = $1",
};

#[async_trait]
impl ShardStore for Backend {
    async fn shard_acquire(
        &self,
        shard: ShardId,
        owner: &str,
        now: Timestamp,
    ) -> Result<ShardRecord, StoreError> {
        let mut tx = self.db.begin().await?;
        sqlx::query(
            "INSERT INTO shard (shard_id, range_id, owner, state, acquired_at) VALUES ($1, 1, $2, $3, $4)
             ON CONFLICT (shard_id) DO UPDATE
                 SET range_id = shard.range_id + 1, owner = excluded.owner, acquired_at = excluded.acquired_at",
        )
        .bind(i64::from(shard.get()))
        .bind(owner)
        .bind(&b""[..])
        .bind(now.nanos())
.execute(tx.conn()).await.map_err(fail)?;
        let acquired = sqlx::query_as("SELECT range_id, state FROM shard WHERE shard_id = $1")
            .bind(i64::from(shard.get()))
            .fetch_one(tx.conn());
        let (range, state): (i64, Vec<u8>) = acquired.await.map_err(fail)?;
        tx.commit().await?;
        Ok(ShardRecord {
            shard,
            range: RangeId::new(range),
            owner: owner.to_owned(),
            state: state.into(),
            acquired_at: now,
        })
    }

    async fn shard_get(&self, shard: ShardId) -> Result<Option<ShardRecord>, StoreError> {
        let mut conn = self.db.read().await?;
        let row = sqlx::query_as(GET)
            .bind(i64::from(shard.get()))
            .fetch_optional(&mut *conn);
        let row: Option<(i64, Text, Vec<u8>, i64)> = row.await.map_err(fail)?;
        Ok(
            row.map(|(range, Text(owner), state, acquired_at)| ShardRecord {
                shard,
                range: RangeId::new(range),
                owner,
                state: Bytes::from(state),
                acquired_at: Timestamp::from_nanos(acquired_at),
            }),
        )
    }

    async fn shard_ranges(
        &self,
        shards: &BTreeSet<ShardId>,
    ) -> Result<BTreeMap<ShardId, RangeId>, StoreError> {
        let mut conn = self.db.read().await?;
        let rows = sqlx::query_as("SELECT shard_id, range_id FROM shard").fetch_all(&mut *conn);
        let rows: Vec<(i64, i64)> = rows.await.map_err(fail)?;
        let ranges = rows.into_iter().filter_map(|(shard, range)| {
            let shard = shards.get(&ShardId::new(i32::try_from(shard).ok()?))?;
            Some((*shard, RangeId::new(range)))
        });
        Ok(ranges.collect())
    }
}
