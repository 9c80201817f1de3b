//! Spreads the collections that grow with the load over buckets, which are partitions.
//!
//! Until [`BUCKETS_ALLOWED`] exists, records go to the collection's first partition. They stay there
//! until they are deleted. A host seals that partition before it uses a bucket, so a slower host
//! cannot create a second record with the same key.

use std::sync::atomic::Ordering;

use schema_store::{StoreError, record::BUCKETS_ALLOWED};

use super::{SEAL, record_key};
use crate::{Cassandra, encoding::Tuple, mutation::Mutation, partition::Partition};

/// These names, the number of buckets and the hash are part of the stored format.
const SPREAD: [&str; 3] = [
    "archival-backlog",
    "held-replication-tasks",
    "ledger-entries",
];
const BUCKETS: u32 = 16;

impl Cassandra {
    /// Returns the partition that has the record, or that would receive it.
    pub(super) async fn partition_of(
        &self,
        collection: &str,
        key: &str,
    ) -> Result<Partition<'_>, StoreError> {
        let (first, row) = (self.first_partition(collection), record_key(key.as_bytes()));
        if !self.is_spread(collection).await? || first.get(&row).await?.is_some() {
            return Ok(first);
        }
        Ok(self.bucket(collection, bucket_of(key)))
    }

    /// Returns the collection's first partition, and then its buckets.
    pub(super) async fn partitions_of(
        &self,
        collection: &str,
    ) -> Result<Vec<Partition<'_>>, StoreError> {
        let mut all = vec![self.first_partition(collection)];
        if self.is_spread(collection).await? {
            all.extend((0..BUCKETS).map(|bucket| self.bucket(collection, bucket)));
        }
        Ok(all)
    }

    async fn is_spread(&self, collection: &str) -> Result<bool, StoreError> {
        if !may_spread(collection) {
            return Ok(false);
        }
        if self.has_buckets.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let (layout, key) = BUCKETS_ALLOWED;
        let (layout, row) = (self.first_partition(layout), record_key(key.as_bytes()));
        if layout.get(&row).await?.is_none() {
            return Ok(false);
        }
        self.seal_first_partitions().await?;
        self.has_buckets.store(true, Ordering::Relaxed);
        Ok(true)
    }

    /// The write is conditional, which orders it after every creation that is in flight.
    async fn seal_first_partitions(&self) -> Result<(), StoreError> {
        let mut seal = Mutation::default();
        seal.expect(Tuple::of(SEAL), None);
        seal.put(Tuple::of(SEAL), vec![1]);
        for collection in SPREAD {
            // The condition fails if another host has sealed the partition.
            self.first_partition(collection)
                .compare_and_set(&seal)
                .await?;
        }
        Ok(())
    }

    fn first_partition(&self, collection: &str) -> Partition<'_> {
        let id = Tuple::new().text("records").text(collection);
        self.directory.partition(id)
    }

    fn bucket(&self, collection: &str, bucket: u32) -> Partition<'_> {
        let id = Tuple::new().text("records").text(collection);
        self.directory.partition(id.int(bucket.into()))
    }
}

pub(super) fn may_spread(collection: &str) -> bool {
    SPREAD.contains(&collection)
}

/// Uses the upper half of the key's 32-bit FNV-1a hash, whose lowest bits mix poorly.
fn bucket_of(key: &str) -> u32 {
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    (key.bytes().fold(0x811c_9dc5, step) >> 16) % BUCKETS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bucket_of_a_key_never_changes() {
        assert_eq!(
            ["orders/1/a", "orders/2/b", "orders/3/c"].map(bucket_of),
            [10, 1, 12]
        );
    }
}
