//! Cluster and member rows in memory.

use async_trait::async_trait;
use proto_ids::{ClusterName, RangeId, Timestamp};

use super::MemoryStore;
use crate::{
    cluster::{ClusterRecord, ClusterStore, MemberRecord},
    error::StoreError,
};

#[async_trait]
impl ClusterStore for MemoryStore {
    async fn cluster_list(&self) -> Result<Vec<ClusterRecord>, StoreError> {
        Ok(self.state().clusters.values().cloned().collect())
    }

    async fn cluster_put(&self, mut record: ClusterRecord) -> Result<(), StoreError> {
        let mut state = self.state();
        let stored = state
            .clusters
            .get(&record.name)
            .map_or(0, |stored| stored.version);
        if stored != record.version {
            return Err(crate::cluster::moved(&record));
        }
        record.version += 1;
        state.clusters.insert(record.name.clone(), record);
        Ok(())
    }

    async fn cluster_delete(&self, name: &ClusterName) -> Result<(), StoreError> {
        self.state().clusters.remove(name);
        Ok(())
    }

    async fn cluster_timeline(&self) -> Result<Option<String>, StoreError> {
        Ok(self.state().timeline.map(|number| number.to_string()))
    }

    async fn cluster_skip_ids(&self, queue: &str, count: i64) -> Result<(), StoreError> {
        let mut state = self.state();
        for shard in state.shards.values_mut() {
            shard.range = RangeId::new(shard.range.get() + count);
        }
        state.queues.entry(queue.to_owned()).or_default().last_id += count;
        Ok(())
    }

    async fn member_put(&self, record: MemberRecord) -> Result<(), StoreError> {
        self.state().members.insert(record.id.clone(), record);
        Ok(())
    }

    async fn member_list(&self, since: Timestamp) -> Result<Vec<MemberRecord>, StoreError> {
        let mut state = self.state();
        state.members.retain(|_, member| member.seen_at >= since);
        Ok(state.members.values().cloned().collect())
    }

    async fn member_delete(&self, id: &str) -> Result<(), StoreError> {
        self.state().members.remove(id);
        Ok(())
    }
}
