//! A table's prepared statements, and how it stores a value.
//!
//! # Deletion markers
//!
//! Cassandra fails a read that passes 100,000 tombstones, and `LIMIT` does not count them. A deleted
//! row is therefore overwritten with a marker, which `LIMIT` does count, so every page is bounded.
//! The marker outlives the table's `gc_grace_seconds`. Cassandra dates the tombstone of an
//! expired cell from its write, so that tombstone is ignored and collected immediately.
//!
//! Ranges are deleted with real tombstones. Each lies within one run, or covers the earlier ones
//! next to it and so replaces them.

use std::{ops::ControlFlow, sync::Arc};

use bytes::{Buf, Bytes};
use schema_store::StoreError;
use scylla::{response::PagingState, statement::prepared::PreparedStatement};

use crate::{
    encoding::{Tuple, malformed},
    error,
    locks::PartitionLocks,
    partition::{Partition, Row},
    session::{Session, rows_of, within},
};

/// The whole cell of a deleted row.
const MARKER: u8 = 0;
/// The first byte of every other cell.
const LIVE: u8 = 1;
const PARTITIONS_PER_PAGE: i32 = 500;

pub(crate) struct Table {
    pub(crate) session: Arc<Session>,
    pub(crate) statements: Statements,
    pub(crate) locks: PartitionLocks,
    pub(crate) marker_ttl_seconds: i32,
    name: &'static str,
}

pub(crate) struct Statements {
    pub(crate) get: PreparedStatement,
    pub(crate) get_serial: PreparedStatement,
    pub(crate) rows: PreparedStatement,
    pub(crate) keys: PreparedStatement,
    pub(crate) keys_reversed: PreparedStatement,
    pub(crate) put: PreparedStatement,
    pub(crate) put_if_equal: PreparedStatement,
    pub(crate) put_if_absent: PreparedStatement,
    pub(crate) delete_range: PreparedStatement,
    first_rows: PreparedStatement,
    partitions: PreparedStatement,
}

impl Table {
    pub(crate) async fn prepare(
        session: &Arc<Session>,
        name: &'static str,
    ) -> Result<Self, StoreError> {
        let grace = session.query(describe(session, name, "gc_grace_seconds"));
        let (grace_seconds,): (i32,) = grace.await?.pop().ok_or_else(|| missing(name))?;
        Ok(Self {
            session: session.clone(),
            statements: Statements::prepare(session, name).await?,
            locks: PartitionLocks::default(),
            marker_ttl_seconds: grace_seconds.saturating_add(1),
            name,
        })
    }

    pub(crate) fn partition(&self, id: Tuple) -> Partition<'_> {
        Partition::new(self, id)
    }

    /// Reads the id that Cassandra gave the table when it was created.
    pub(crate) async fn id(&self) -> Result<uuid::Uuid, StoreError> {
        let found = self.session.query(describe(&self.session, self.name, "id"));
        let (id,) = found.await?.pop().ok_or_else(|| missing(self.name))?;
        Ok(id)
    }

    /// Returns the tokens and ids of the first `limit` partitions after a token, in token order.
    pub(crate) async fn partitions_after(
        &self,
        token: i64,
        limit: usize,
    ) -> Result<Vec<(i64, Tuple)>, StoreError> {
        let values = (token, i32::try_from(limit).unwrap_or(i32::MAX));
        let found = self.session.read(&self.statements.partitions, values);
        let decode = |(token, id): (i64, Vec<u8>)| (token, id.into());
        Ok(found.await?.into_iter().map(decode).collect())
    }

    /// Returns the id and first row of each partition, unless that row is deleted.
    pub(crate) async fn first_rows(&self) -> Result<Vec<(Tuple, Row)>, StoreError> {
        let (driver, timeout) = (&self.session.driver, self.session.options.read_timeout);
        let mut position = PagingState::start();
        let mut found = Vec::new();
        loop {
            let request = driver.execute_single_page(&self.statements.first_rows, (), position);
            let (page, next) = within(timeout, request, error::of_repeatable).await?;
            for (id, key, cell) in rows_of::<(Vec<u8>, Vec<u8>, Bytes)>(page)? {
                let key = key.into();
                found.extend(value_of(cell)?.map(|value| (id.into(), Row { key, value })));
            }
            match next.into_paging_control_flow() {
                ControlFlow::Continue(next) => position = next,
                ControlFlow::Break(()) => return Ok(found),
            }
        }
    }
}

impl Statements {
    async fn prepare(session: &Session, name: &str) -> Result<Self, StoreError> {
        let table = format!("\"{}\".{name}", session.options.keyspace);
        let prepare = |cql| session.prepare(cql);
        let speculative = |cql| session.prepare_speculative(cql);
        let (row, range) = ("part = ? AND key = ?", "part = ? AND key >= ? AND key < ?");
        // `UPDATE` stores only the cell. `INSERT` would keep the row alive after a marker expires.
        let put = format!("UPDATE {table} USING TTL ? SET value = ? WHERE {row}");
        let rows = format!("SELECT key, value FROM {table} WHERE {range} LIMIT ?");
        // In the ranges that are scanned, only markers have a TTL.
        let keys = format!("SELECT key, TTL(value) FROM {table} WHERE {range}");
        let first_rows = format!("SELECT part, key, value FROM {table} PER PARTITION LIMIT 1");
        let partitions =
            format!("SELECT DISTINCT token(part), part FROM {table} WHERE token(part) > ? LIMIT ?");
        let get = format!("SELECT value FROM {table} WHERE {row}");
        let mut statements = Self {
            get_serial: prepare(get.clone()).await?,
            get: speculative(get).await?,
            rows: speculative(rows).await?,
            keys: speculative(format!("{keys} LIMIT ?")).await?,
            keys_reversed: speculative(format!("{keys} ORDER BY key DESC LIMIT ?")).await?,
            put_if_equal: prepare(format!("{put} IF value = ?")).await?,
            put_if_absent: prepare(format!("{put} IF value IN (null, 0x{MARKER:02x})")).await?,
            put: prepare(put).await?,
            delete_range: prepare(format!("DELETE FROM {table} WHERE {range}")).await?,
            first_rows: speculative(first_rows).await?,
            partitions: speculative(partitions).await?,
        };
        let serial = session.serial_read_level();
        statements.get_serial.set_consistency(serial);
        statements.first_rows.set_page_size(PARTITIONS_PER_PAGE);
        Ok(statements)
    }
}

/// Encodes a value, or the marker for `None`.
pub(crate) fn cell_of(value: Option<&[u8]>) -> Vec<u8> {
    value.map_or_else(|| vec![MARKER], |value| [&[LIVE], value].concat())
}

pub(crate) fn value_of(mut cell: Bytes) -> Result<Option<Bytes>, StoreError> {
    match cell.try_get_u8() {
        Ok(MARKER) => Ok(None),
        Ok(LIVE) => Ok(Some(cell)),
        _ => Err(malformed()),
    }
}

fn describe(session: &Session, table: &str, column: &str) -> String {
    format!(
        "SELECT {column} FROM system_schema.tables
         WHERE keyspace_name = '{}' AND table_name = '{table}'",
        session.options.keyspace
    )
}

fn missing(table: &str) -> StoreError {
    StoreError::Unavailable(format!("table {table} does not exist"))
}
