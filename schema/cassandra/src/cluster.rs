//! The cluster directory and the member rows, each in one partition.
//!
//! Member rows are written without conditions. A lost heartbeat is replaced by the next one.

use async_trait::async_trait;
use futures::{StreamExt, TryStreamExt, stream};
use proto_ids::{ClusterName, Timestamp};
use schema_store::{
    StoreError,
    cluster::{ClusterRecord, ClusterStore, MemberRecord, moved},
};

use crate::{
    Cassandra,
    encoding::{Fields, Tuple, int_of},
    mutation::Mutation,
    partition::{Partition, Row},
    shard::raise_range,
    table::Table,
};

/// By cluster name: the version and the data. By member id: the time and the data.
const ENTRY: u8 = 0;
const CONCURRENT_SHARDS: usize = 32;

#[async_trait]
impl ClusterStore for Cassandra {
    async fn cluster_list(&self) -> Result<Vec<ClusterRecord>, StoreError> {
        let rows = self.clusters().rows(all_entries(), usize::MAX).await?;
        let decode = |row: Row| {
            let mut value = Fields::of(row.value);
            Ok(ClusterRecord {
                name: row.key.fields_after(&Tuple::of(ENTRY)).text()?.into(),
                version: value.int()?,
                data: value.tail(),
            })
        };
        rows.into_iter().map(decode).collect()
    }

    async fn cluster_put(&self, record: ClusterRecord) -> Result<(), StoreError> {
        let (clusters, key) = (self.clusters(), entry_key(record.name.as_str()));
        let put = || async {
            let stored = clusters.get(&key).await?;
            if int_of(stored.as_ref())?.unwrap_or(0) != record.version {
                return Err(moved(&record));
            }
            let value = Tuple::new().int(record.version + 1).tail(&record.data);
            let mut mutation = Mutation::default();
            mutation.expect(key.clone(), stored);
            mutation.put(key.clone(), value);
            Ok((mutation, ()))
        };
        clusters.update(put).await
    }

    async fn cluster_delete(&self, name: &ClusterName) -> Result<(), StoreError> {
        let (clusters, key) = (self.clusters(), entry_key(name.as_str()));
        let delete = || async {
            let mut mutation = Mutation::default();
            mutation.expect(key.clone(), clusters.get(&key).await?);
            mutation.delete(key.clone());
            Ok((mutation, ()))
        };
        clusters.update(delete).await
    }

    async fn member_put(&self, record: MemberRecord) -> Result<(), StoreError> {
        let value = Tuple::new().int(record.seen_at.nanos()).tail(&record.data);
        let mut mutation = Mutation::default();
        mutation.put(entry_key(&record.id), value);
        members(&self.directory).write(&mutation).await
    }

    async fn member_list(&self, since: Timestamp) -> Result<Vec<MemberRecord>, StoreError> {
        let all = read_members(&self.directory).await?.into_iter();
        let (live, expired): (Vec<_>, Vec<_>) = all.partition(|member| since <= member.seen_at);
        for member in expired {
            self.member_delete(&member.id).await?;
        }
        Ok(live)
    }

    async fn member_delete(&self, id: &str) -> Result<(), StoreError> {
        let mut mutation = Mutation::default();
        mutation.delete(entry_key(id));
        members(&self.directory).write(&mutation).await
    }

    /// Cassandra promotes no replicas. The timeline changes when a backup is loaded into new tables.
    async fn cluster_timeline(&self) -> Result<Option<String>, StoreError> {
        Ok(Some(self.shards.id().await?.to_string()))
    }

    /// This is not atomic. After an error the caller repeats it, and skipping more ids is harmless.
    async fn cluster_skip_ids(&self, queue: &str, count: i64) -> Result<(), StoreError> {
        let skip = async |id| {
            let shard = self.shards.partition(id);
            shard.update(|| raise_range(&shard, count)).await.map(drop)
        };
        let shards = self.shards.first_rows().await?;
        let skips = Vec::from_iter(shards.into_iter().map(|(id, _)| skip(id)));
        let skipped = stream::iter(skips).buffer_unordered(CONCURRENT_SHARDS);
        skipped.try_collect::<()>().await?;
        self.skip_message_ids(queue, count).await
    }
}

impl Cassandra {
    fn clusters(&self) -> Partition<'_> {
        self.directory.partition(Tuple::new().text("clusters"))
    }
}

pub(crate) async fn read_members(directory: &Table) -> Result<Vec<MemberRecord>, StoreError> {
    let rows = members(directory).rows(all_entries(), usize::MAX).await?;
    let decode = |row: Row| {
        let mut value = Fields::of(row.value);
        Ok(MemberRecord {
            id: row.key.fields_after(&Tuple::of(ENTRY)).text()?,
            seen_at: Timestamp::from_nanos(value.int()?),
            data: value.tail(),
        })
    };
    rows.into_iter().map(decode).collect()
}

fn members(directory: &Table) -> Partition<'_> {
    directory.partition(Tuple::new().text("members"))
}

fn entry_key(name: &str) -> Tuple {
    Tuple::of(ENTRY).text(name)
}

fn all_entries() -> std::ops::Range<Tuple> {
    Tuple::of(ENTRY).prefix_range()
}
