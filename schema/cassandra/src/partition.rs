//! One partition as an ordered map, with an atomic compare-and-set over any number of its rows.
//!
//! Reads use a quorum, so they return every acknowledged write.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    ops::Range,
    sync::Arc,
};

use bytes::Bytes;
use schema_store::StoreError;
use scylla::{
    policies::retry::FallthroughRetryPolicy,
    response::query_result::QueryResult,
    statement::prepared::PreparedStatement,
    value::{CqlValue, Row as CqlRow},
};
use tokio::sync::OwnedMutexGuard;

use crate::{
    encoding::Tuple,
    error,
    mutation::{BoundBatch, Mutation},
    session::{rows_of, within},
    table::{Table, value_of},
};

const PAGE_ROWS_MAX: usize = 2_000;
/// How often [`Partition::update`] reads again after another process changed the rows.
const UPDATE_ATTEMPTS: usize = 16;

pub(crate) struct Partition<'a> {
    table: &'a Table,
    id: Tuple,
}

pub(crate) struct Row {
    pub(crate) key: Tuple,
    pub(crate) value: Bytes,
}

/// The keys whose conditions failed. The mutation was applied if there are none.
pub(crate) type FailedConditions = BTreeSet<Tuple>;

/// The rows of one response, with `None` for a marker.
type Page = Vec<(Tuple, Option<Bytes>)>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Scan {
    Rows,
    Keys,
    KeysReversed,
}

impl<'a> Partition<'a> {
    pub(crate) fn new(table: &'a Table, id: Tuple) -> Self {
        Self { table, id }
    }

    pub(crate) async fn get(&self, key: &Tuple) -> Result<Option<Bytes>, StoreError> {
        self.get_with(&self.table.statements.get, key).await
    }

    /// Like [`Self::get`], and first settles any write whose outcome is unknown.
    pub(crate) async fn get_serial(&self, key: &Tuple) -> Result<Option<Bytes>, StoreError> {
        let _turn = self.lock().await?;
        self.get_with(&self.table.statements.get_serial, key).await
    }

    /// Reads all rows of a range in one request, so that it sees no part of a mutation.
    pub(crate) async fn snapshot(
        &self,
        range: Range<Tuple>,
    ) -> Result<BTreeMap<Tuple, Bytes>, StoreError> {
        let page = self.page(Scan::Rows, &range, i32::MAX).await?.into_iter();
        Ok(page.filter_map(|(key, row)| Some((key, row?))).collect())
    }

    /// Returns the first `limit` rows of a range.
    pub(crate) async fn rows(
        &self,
        range: Range<Tuple>,
        limit: usize,
    ) -> Result<Vec<Row>, StoreError> {
        self.scan(Scan::Rows, range, limit).await
    }

    /// Returns the first `limit` keys of a range.
    pub(crate) async fn keys(
        &self,
        range: Range<Tuple>,
        limit: usize,
    ) -> Result<Vec<Tuple>, StoreError> {
        let rows = self.scan(Scan::Keys, range, limit).await?;
        Ok(rows.into_iter().map(|row| row.key).collect())
    }

    /// Returns the last `limit` keys of a range, highest first.
    pub(crate) async fn last_keys(
        &self,
        range: Range<Tuple>,
        limit: usize,
    ) -> Result<Vec<Tuple>, StoreError> {
        let rows = self.scan(Scan::KeysReversed, range, limit).await?;
        Ok(rows.into_iter().map(|row| row.key).collect())
    }

    /// Applies a mutation without conditions. After an error it may be applied, and can be repeated.
    pub(crate) async fn write(&self, mutation: &Mutation) -> Result<(), StoreError> {
        let mut bound = mutation.bind(self.table, &self.id)?;
        bound.batch.set_is_idempotent(true);
        self.send(bound, error::of_repeatable).await.map(drop)
    }

    /// Applies a mutation if all its conditions hold. It must have at least one.
    pub(crate) async fn compare_and_set(
        &self,
        mutation: &Mutation,
    ) -> Result<FailedConditions, StoreError> {
        let _turn = self.lock().await?;
        self.send_conditional(mutation).await
    }

    /// Calls `plan`, which reads rows and returns a mutation that expects them, until a mutation
    /// is applied or empty. Returns the result that came with that mutation.
    pub(crate) async fn update<T, Plan>(&self, plan: impl Fn() -> Plan) -> Result<T, StoreError>
    where
        Plan: Future<Output = Result<(Mutation, T), StoreError>>,
    {
        let _turn = self.lock().await?;
        for _ in 0..UPDATE_ATTEMPTS {
            let (mutation, result) = plan().await?;
            if mutation.is_empty() || self.send_conditional(&mutation).await?.is_empty() {
                return Ok(result);
            }
        }
        Err(contended())
    }

    /// Waits until no other caller in this process holds the partition.
    pub(crate) async fn lock(&self) -> Result<OwnedMutexGuard<()>, StoreError> {
        let timeout = self.table.session.options.write_timeout;
        let turn = tokio::time::timeout(timeout, self.table.locks.lock(&self.id)).await;
        turn.map_err(|_| contended())
    }

    async fn get_with(
        &self,
        statement: &PreparedStatement,
        key: &Tuple,
    ) -> Result<Option<Bytes>, StoreError> {
        let values = (self.id.as_bytes(), key.as_bytes());
        let found = self.table.session.read(statement, values).await?.pop();
        found.map_or(Ok(None), |(cell,)| value_of(cell))
    }

    async fn scan(
        &self,
        scan: Scan,
        mut range: Range<Tuple>,
        limit: usize,
    ) -> Result<Vec<Row>, StoreError> {
        let mut found = Vec::new();
        let mut page_rows = limit.min(PAGE_ROWS_MAX);
        while found.len() < limit && range.start < range.end {
            let page = self.page(scan, &range, page_rows as i32).await?;
            match page.last().filter(|_| page.len() == page_rows) {
                Some((last, _)) if scan == Scan::KeysReversed => range.end = last.clone(),
                Some((last, _)) => range.start = last.clone().successor(),
                None => range.start = range.end.clone(),
            }
            let live = page.into_iter();
            found.extend(live.filter_map(|(key, value)| Some(Row { key, value: value? })));
            // Larger pages pass a long stretch of markers in few requests.
            page_rows = (page_rows * 4).min(PAGE_ROWS_MAX);
        }
        found.truncate(limit);
        Ok(found)
    }

    async fn page(&self, scan: Scan, range: &Range<Tuple>, rows: i32) -> Result<Page, StoreError> {
        let (session, statements) = (&self.table.session, &self.table.statements);
        let (start, end) = (range.start.as_bytes(), range.end.as_bytes());
        let values = (self.id.as_bytes(), start, end, rows);
        let statement = match scan {
            Scan::Keys => &statements.keys,
            Scan::KeysReversed => &statements.keys_reversed,
            Scan::Rows => {
                let rows: Vec<(Vec<u8>, Bytes)> = session.read(&statements.rows, values).await?;
                let decode = |(key, cell)| Ok((Tuple::from(key), value_of(cell)?));
                return rows.into_iter().map(decode).collect();
            }
        };
        let keys: Vec<(Vec<u8>, Option<i32>)> = session.read(statement, values).await?;
        let keys = keys.into_iter();
        let page = keys.map(|(key, ttl)| (key.into(), ttl.is_none().then(Bytes::new)));
        Ok(page.collect())
    }

    async fn send_conditional(&self, mutation: &Mutation) -> Result<FailedConditions, StoreError> {
        let mut bound = mutation.bind(self.table, &self.id)?;
        // A repeated batch would fail its own conditions, and report that nothing was written.
        let no_retries = Arc::new(FallthroughRetryPolicy::new());
        bound.batch.set_retry_policy(Some(no_retries));
        let result = self.send(bound, error::of_conditional).await?;
        failed_conditions(mutation, result).map_err(|error| StoreError::Unknown(error.to_string()))
    }

    async fn send(
        &self,
        bound: BoundBatch,
        classify: error::Classify,
    ) -> Result<QueryResult, StoreError> {
        let session = &self.table.session;
        let request = session.driver.batch(&bound.batch, bound.values);
        within(session.options.write_timeout, request, classify).await
    }
}

/// The response to a rejected batch has the checked rows that exist, as `[applied]`, `part`, `key`
/// and `value`. If none exists, it has only the first column.
fn failed_conditions(
    mutation: &Mutation,
    result: QueryResult,
) -> Result<FailedConditions, StoreError> {
    let mut stored = BTreeMap::new();
    for row in rows_of::<CqlRow>(result)? {
        match <[_; 4]>::try_from(row.columns) {
            Ok([_, _, Some(CqlValue::Blob(key)), Some(CqlValue::Blob(cell))]) => {
                stored.extend(value_of(cell.into())?.map(|value| (Tuple::from(key), value)));
            }
            Err(columns) if columns == [Some(CqlValue::Boolean(true))] => {
                return Ok(FailedConditions::new());
            }
            _ => {}
        }
    }
    let failed = mutation.conditions();
    let failed = failed.filter(|(key, expected)| stored.get(*key) != *expected);
    let failed: FailedConditions = failed.map(|(key, _)| key.clone()).collect();
    match failed.is_empty() {
        true => Err(error::of_response("a batch was rejected without a cause")),
        false => Ok(failed),
    }
}

fn contended() -> StoreError {
    StoreError::Unavailable("too many concurrent writes to one Cassandra partition".to_owned())
}
