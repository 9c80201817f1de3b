//! Visibility reads.

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{NamespaceId, RunId, ShardId, Timestamp};
use schema_store::{
    StoreError,
    visibility::{
        Position, VisibilityCount, VisibilityPage, VisibilityRecord, VisibilityStore,
        VisibilityWrite,
        query::{Column, Query, Value},
    },
};
use sqlx::{AssertSqlSafe, Row};

use super::{DIALECT, Driver, DriverRow, Visibility, fail};
use crate::{
    search_attributes::from_column,
    text::Text,
    visibility_sql::{Dialect, Range, Statement},
};

#[async_trait]
impl VisibilityStore for Visibility {
    async fn visibility_write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        self.write(writes).await
    }

    async fn visibility_list(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
        page_size: usize,
        after: Option<Bytes>,
    ) -> Result<VisibilityPage, StoreError> {
        query.check_list()?;
        let page_size = page_size.max(1);
        let after = after
            .map(|token| Position::decode(&token, &query.order_by))
            .transpose()?;
        let statement = Statement::list(
            DIALECT,
            namespace_id.as_str(),
            query,
            page_size,
            after.as_ref(),
            self.probe(namespace_id, query, after.as_ref()).await?,
        );
        let mut records = Vec::new();
        for row in self.rows(statement).await? {
            records.push(record(namespace_id, &row)?);
        }
        let more = records.len() > page_size;
        records.truncate(page_size);
        let next = records
            .last()
            .filter(|_| more)
            .map(|last| Position::of(last, &query.order_by).encode());
        Ok(VisibilityPage { records, next })
    }

    async fn visibility_count(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
    ) -> Result<VisibilityCount, StoreError> {
        let mut count = VisibilityCount::default();
        let statement = Statement::count(DIALECT, namespace_id.as_str(), query);
        for row in self.rows(statement).await? {
            let Text(group) = row.try_get(0).map_err(fail)?;
            let runs: i64 = row.try_get(1).map_err(fail)?;
            count.total += runs;
            let group = match query.group_by {
                None => continue,
                Some(Column::ExecutionStatus) => Value::Int(group.parse().unwrap_or_default()),
                Some(_) => Value::Text(group),
            };
            *count.groups.entry(group).or_default() += runs;
        }
        count.groups.retain(|_, runs| *runs != 0);
        Ok(count)
    }

    async fn visibility_get(
        &self,
        namespace_id: &NamespaceId,
        run_id: &RunId,
    ) -> Result<Option<VisibilityRecord>, StoreError> {
        let statement = Statement::get(DIALECT, namespace_id.as_str(), run_id.as_str());
        let rows = self.rows(statement).await?;
        rows.first()
            .map(|row| record(namespace_id, row))
            .transpose()
    }

    async fn visibility_is_complete(&self, shard: ShardId) -> Result<bool, StoreError> {
        let mut conn = self.db.read().await?;
        let found = sqlx::query_as("SELECT count(*) FROM complete_shard WHERE shard_id = $1")
            .bind(i64::from(shard.get()))
            .fetch_one(&mut *conn);
        let (found,): (i64,) = found.await.map_err(fail)?;
        Ok(found > 0)
    }

    async fn visibility_set_complete(&self, shard: ShardId) -> Result<(), StoreError> {
        let mut tx = self.db.begin().await?;
        sqlx::query(
            "INSERT INTO complete_shard (shard_id) VALUES ($1)
             ON CONFLICT (shard_id) DO UPDATE SET shard_id = excluded.shard_id",
        )
        .bind(i64::from(shard.get()))
        .execute(tx.conn())
        .await
        .map_err(fail)?;
        tx.commit().await
    }

    async fn visibility_clear(&self) -> Result<(), StoreError> {
        // MySQL commits each statement, so the marks are deleted first.
        let statements: &[&'static str] = match DIALECT {
            Dialect::Sqlite => &["DELETE FROM complete_shard", "DELETE FROM visibility"],
            Dialect::Postgres => &["TRUNCATE complete_shard, visibility"],
            Dialect::MySql => &[
                "TRUNCATE TABLE complete_shard",
                "TRUNCATE TABLE visibility_attribute",
                "TRUNCATE TABLE visibility_removal",
                "TRUNCATE TABLE visibility",
            ],
        };
        let mut tx = self.db.begin().await?;
        for statement in statements {
            let cleared = sqlx::query::<Driver>(*statement).execute(tx.conn());
            cleared.await.map_err(fail)?;
        }
        tx.commit().await
    }
}

impl Visibility {
    /// The range of a filter and whether its rows are soon met, where the database would not know.
    async fn probe<'a>(
        &self,
        namespace_id: &NamespaceId,
        query: &'a Query,
        after: Option<&Position>,
    ) -> Result<Option<(Range<'a>, bool)>, StoreError> {
        let range = Range::of(query.filter.as_ref()).filter(|_| DIALECT == Dialect::Sqlite);
        let Some(range) = range else { return Ok(None) };
        let probe = Statement::probe(namespace_id.as_str(), &range, after);
        let answer = self.rows(probe).await?.pop();
        let is_met = answer.map_or(Ok(0), |row| row.try_get::<i64, _>(0));
        Ok(Some((range, is_met.map_err(fail)? == 1)))
    }

    /// Runs the statement. Filters differ too much to keep their plans.
    async fn rows(&self, statement: Statement) -> Result<Vec<DriverRow>, StoreError> {
        let mut conn = self.db.read().await?;
        // Only column names of our own are in the text; what the user wrote is bound.
        let mut query = sqlx::query::<Driver>(AssertSqlSafe(statement.sql)).persistent(false);
        for value in statement.values {
            query = match value {
                Value::Text(text) => query.bind(text),
                Value::Int(number) => query.bind(number),
            };
        }
        query.fetch_all(&mut *conn).await.map_err(fail)
    }
}

fn record(namespace_id: &NamespaceId, row: &DriverRow) -> Result<VisibilityRecord, StoreError> {
    let text = |index: usize| row.try_get(index).map(|Text(text)| text).map_err(fail);
    let number = |index: usize| row.try_get::<i64, _>(index).map_err(fail);
    let time = |index: usize| number(index).map(Timestamp::from_nanos);
    let close_key = number(8)?;
    let attributes: Option<Text> = row.try_get(17).map_err(fail)?;
    Ok(VisibilityRecord {
        namespace_id: namespace_id.clone(),
        workflow_id: text(0)?.into(),
        run_id: text(1)?.into(),
        version: number(2)?,
        workflow_type: text(3)?,
        task_queue: text(4)?,
        status: i32::try_from(number(5)?).unwrap_or_default(),
        start_time: time(6)?,
        execution_time: time(7)?,
        close_time: if close_key == i64::MAX {
            Timestamp::ZERO
        } else {
            Timestamp::from_nanos(close_key)
        },
        history_length: number(9)?,
        history_size: number(10)?,
        state_transition_count: number(11)?,
        parent_workflow_id: text(12)?,
        parent_run_id: text(13)?,
        root_workflow_id: text(14)?,
        root_run_id: text(15)?,
        memo: row.try_get::<Vec<u8>, _>(16).map_err(fail)?.into(),
        search_attributes: from_column(attributes.as_ref().map(|text| text.0.as_str()))?,
    })
}
