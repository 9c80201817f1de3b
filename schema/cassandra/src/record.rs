//! Keyed records: one partition for each collection, and `buckets` for those that grow with the load.
//!
//! Some collections are work lists that are scanned from the start, so markers must not pile up. A
//! deletion therefore also clears the whole gap between the neighbouring records.

mod buckets;

use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use schema_store::{
    StoreError,
    record::{Record, RecordStore, check_sizes, conflict, key_range},
};
use uuid::Uuid;

use crate::{
    Cassandra,
    encoding::{Tuple, malformed},
    mutation::Mutation,
    partition::{Partition, Row},
};

/// By key: the value.
const RECORD: u8 = 0;
/// A random value that changes with every new record. If it is unchanged, a gap is still empty.
const GENERATION: u8 = 1;
/// Exists once the partition accepts no new records.
const SEAL: u8 = 2;

#[async_trait]
impl RecordStore for Cassandra {
    async fn record_get(&self, collection: &str, key: &str) -> Result<Option<Bytes>, StoreError> {
        let records = self.partition_of(collection, key).await?;
        records.get_serial(&record_key(key.as_bytes())).await
    }

    async fn record_set(
        &self,
        collection: &str,
        key: &str,
        expected: Option<&[u8]>,
        value: Bytes,
    ) -> Result<(), StoreError> {
        check_sizes(collection, key, &value)?;
        let (row, mut mutation) = (record_key(key.as_bytes()), Mutation::default());
        mutation.expect(row.clone(), expected.map(Bytes::copy_from_slice));
        mutation.put(row, value);
        if expected.is_none() {
            mutation.put(Tuple::of(GENERATION), Uuid::new_v4().as_bytes().to_vec());
            if buckets::may_spread(collection) {
                mutation.expect(Tuple::of(SEAL), None);
            }
        }
        let write = || async {
            let records = self.partition_of(collection, key).await?;
            records.compare_and_set(&mutation).await
        };
        let mut failed = write().await?;
        if failed.contains(&Tuple::of(SEAL)) {
            // The record now belongs in a bucket, unless the sealed partition has it.
            failed = write().await?;
        }
        match failed.is_empty() {
            true => Ok(()),
            false => Err(conflict(collection, key)),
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
        let range = record_key(&keys.start)..record_key(&keys.end);
        let partitions = self.partitions_of(collection).await?;
        let pages = partitions.iter().map(|p| p.rows(range.clone(), limit));
        let pages = futures::future::try_join_all(pages).await?;
        let mut rows = Vec::from_iter(pages.into_iter().flatten());
        // The sort is stable, so the first partition wins, as it does for single records.
        rows.sort_by(|a, b| a.key.cmp(&b.key));
        rows.dedup_by(|a, b| a.key == b.key);
        rows.truncate(limit);
        let decode = |row: Row| {
            let key = row.key.fields_after(&Tuple::of(RECORD)).tail();
            Ok(Record {
                key: String::from_utf8(key.into()).map_err(|_| malformed())?,
                value: row.value,
            })
        };
        rows.into_iter().map(decode).collect()
    }

    async fn record_delete(
        &self,
        collection: &str,
        key: &str,
        expected: &[u8],
    ) -> Result<(), StoreError> {
        let records = self.partition_of(collection, key).await?;
        let row = record_key(key.as_bytes());
        let deletion = || {
            let mut mutation = Mutation::default();
            mutation.expect(row.clone(), Some(Bytes::copy_from_slice(expected)));
            mutation.delete(row.clone());
            mutation
        };
        let (mut with_gap, generation) = (deletion(), Tuple::of(GENERATION));
        with_gap.expect(generation.clone(), records.get(&generation).await?);
        with_gap.delete_range(gap_around(&records, &row).await?);
        let mut failed = records.compare_and_set(&with_gap).await?;
        if failed.contains(&generation) {
            failed = records.compare_and_set(&deletion()).await?;
        }
        match failed.is_empty() {
            true => Ok(()),
            false => Err(conflict(collection, key)),
        }
    }
}

/// Returns the widest range that contains no record other than `row`.
async fn gap_around(records: &Partition<'_>, row: &Tuple) -> Result<Range<Tuple>, StoreError> {
    let all = Tuple::of(RECORD).prefix_range();
    let (mut before, mut after) = futures::try_join!(
        records.last_keys(all.start.clone()..row.clone(), 1),
        records.keys(row.clone().successor()..all.end.clone(), 1),
    )?;
    Ok(before.pop().map_or(all.start, Tuple::successor)..after.pop().unwrap_or(all.end))
}

fn record_key(key: &[u8]) -> Tuple {
    Tuple::of(RECORD).tail(key)
}
