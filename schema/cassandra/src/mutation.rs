//! An atomic change to one partition.
//!
//! Cassandra ignores the order of statements in a batch, so a mutation keeps only the last write
//! to each row.

use std::{collections::BTreeMap, ops::Range};

use bytes::Bytes;
use schema_store::StoreError;
use scylla::{
    statement::batch::{Batch, BatchType},
    value::CqlValue,
};

use crate::{
    encoding::Tuple,
    table::{Table, cell_of},
};

/// By default, Cassandra limits a request and a mutation to 16 MiB. It closes the connection on a
/// larger request, which would look like an unknown outcome.
const BATCH_BYTES_MAX: usize = 15 << 20;
/// An upper bound on the protocol's overhead for one statement.
const STATEMENT_BYTES: usize = 64;

#[derive(Default)]
pub(crate) struct Mutation {
    conditions: BTreeMap<Tuple, Option<Bytes>>,
    writes: BTreeMap<Tuple, Write>,
    deleted_ranges: Vec<Range<Tuple>>,
}

/// A mutation in the driver's form.
pub(crate) struct BoundBatch {
    pub(crate) batch: Batch,
    pub(crate) values: Vec<Vec<CqlValue>>,
}

struct Write {
    value: Option<Bytes>,
    /// 0 keeps the value until it is deleted.
    ttl_seconds: i32,
}

impl Mutation {
    /// Requires that the row has this value, or is absent for `None`.
    pub(crate) fn expect(&mut self, key: Tuple, value: Option<Bytes>) {
        // CQL attaches conditions to writes, so a row that is only checked is rewritten.
        self.writes.entry(key.clone()).or_insert_with(|| Write {
            value: value.clone(),
            ttl_seconds: 0,
        });
        self.conditions.insert(key, value);
    }

    pub(crate) fn put(&mut self, key: Tuple, value: impl Into<Bytes>) {
        self.put_expiring(key, value.into(), 0);
    }

    /// Writes a row that Cassandra deletes later. No scan may cover such a row.
    pub(crate) fn put_expiring(&mut self, key: Tuple, value: Bytes, ttl_seconds: i32) {
        let value = Some(value);
        self.writes.insert(key, Write { value, ttl_seconds });
    }

    pub(crate) fn delete(&mut self, key: Tuple) {
        let (value, ttl_seconds) = (None, 0);
        self.writes.insert(key, Write { value, ttl_seconds });
    }

    /// Deletes the stored rows in the range. In a conditional mutation, its own writes remain.
    pub(crate) fn delete_range(&mut self, range: Range<Tuple>) {
        self.deleted_ranges.push(range);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.deleted_ranges.is_empty()
    }

    pub(crate) fn conditions(&self) -> impl Iterator<Item = (&Tuple, Option<&Bytes>)> {
        let conditions = self.conditions.iter();
        conditions.map(|(key, value)| (key, value.as_ref()))
    }

    /// Fails if the mutation is too large for Cassandra.
    pub(crate) fn bind(&self, table: &Table, partition: &Tuple) -> Result<BoundBatch, StoreError> {
        let statements = &table.statements;
        let blob = |tuple: &Tuple| CqlValue::Blob(tuple.as_bytes().to_vec());
        // A batch on one partition is atomic without the batch log.
        let (mut batch, mut values) = (Batch::new(BatchType::Unlogged), Vec::new());
        for (key, write) in &self.writes {
            let ttl_seconds = match write.value {
                Some(_) => write.ttl_seconds,
                None => table.marker_ttl_seconds,
            };
            let cell = CqlValue::Blob(cell_of(write.value.as_deref()));
            let mut row = vec![CqlValue::Int(ttl_seconds), cell, blob(partition), blob(key)];
            let statement = match self.conditions.get(key) {
                None => &statements.put,
                Some(None) => &statements.put_if_absent,
                Some(Some(expected)) => {
                    row.push(CqlValue::Blob(cell_of(Some(expected))));
                    &statements.put_if_equal
                }
            };
            batch.append_statement(statement.clone());
            values.push(row);
        }
        for range in &self.deleted_ranges {
            batch.append_statement(statements.delete_range.clone());
            values.push(vec![blob(partition), blob(&range.start), blob(&range.end)]);
        }
        let blobs = values.iter().flatten().filter_map(CqlValue::as_blob);
        let bytes = blobs.map(Vec::len).sum::<usize>() + values.len() * STATEMENT_BYTES;
        if BATCH_BYTES_MAX < bytes {
            return Err(StoreError::Invalid(format!(
                "the write has {bytes} bytes; the limit on Cassandra is {BATCH_BYTES_MAX}"
            )));
        }
        Ok(BoundBatch { batch, values })
    }
}
