//! Visibility rows in memory: lists walk all rows of the namespace.

use async_trait::async_trait;
use bytes::Bytes;
use proto_ids::{NamespaceId, RunId, ShardId};

use super::{MemoryStore, State};
use crate::{
    Capabilities,
    error::StoreError,
    visibility::{
        Position, VisibilityCount, VisibilityPage, VisibilityRecord, VisibilityStore,
        VisibilityWrite, query::Query,
    },
};

#[async_trait]
impl VisibilityStore for MemoryStore {
    async fn visibility_write(&self, writes: Vec<VisibilityWrite>) -> Result<(), StoreError> {
        let mut state = self.state();
        state.check_visibility(&writes)?;
        if self.capabilities != Capabilities::WEAKEST {
            writes
                .into_iter()
                .for_each(|write| state.deliver(write, self.capabilities));
            return Ok(());
        }
        // What came before comes again, and last.
        let before = std::mem::replace(&mut state.delivered, writes.clone());
        let all = writes.into_iter().chain(before);
        all.for_each(|write| state.deliver(write, self.capabilities));
        Ok(())
    }

    async fn visibility_list(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
        page_size: usize,
        after: Option<Bytes>,
    ) -> Result<VisibilityPage, StoreError> {
        query.check_list()?;
        let after = after
            .map(|token| Position::decode(&token, &query.order_by))
            .transpose()?;
        let state = self.state();
        let mut found: Vec<(Position, &VisibilityRecord)> = state
            .matching(namespace_id, query)
            .map(|record| (Position::of(record, &query.order_by), record))
            .filter(|(position, _)| after.as_ref().is_none_or(|after| position > after))
            .collect();
        found.sort_by(|(a, _), (b, _)| a.cmp(b));
        let page_size = page_size.max(1);
        let more = found.len() > page_size;
        found.truncate(page_size);
        let next = found
            .last()
            .filter(|_| more)
            .map(|(position, _)| position.encode());
        Ok(VisibilityPage {
            records: found
                .into_iter()
                .map(|(_, record)| record.clone())
                .collect(),
            next,
        })
    }

    async fn visibility_count(
        &self,
        namespace_id: &NamespaceId,
        query: &Query,
    ) -> Result<VisibilityCount, StoreError> {
        let state = self.state();
        let mut count = VisibilityCount::default();
        for record in state.matching(namespace_id, query) {
            count.total += 1;
            if let Some(group) = query.group_of(record) {
                *count.groups.entry(group).or_default() += 1;
            }
        }
        Ok(count)
    }

    async fn visibility_get(
        &self,
        namespace_id: &NamespaceId,
        run_id: &RunId,
    ) -> Result<Option<VisibilityRecord>, StoreError> {
        let key = (namespace_id.clone(), run_id.clone());
        Ok(self.state().visibility.get(&key).cloned())
    }

    async fn visibility_is_complete(&self, shard: ShardId) -> Result<bool, StoreError> {
        Ok(self.state().complete.contains(&shard))
    }

    async fn visibility_set_complete(&self, shard: ShardId) -> Result<(), StoreError> {
        self.state().complete.insert(shard);
        Ok(())
    }

    async fn visibility_clear(&self) -> Result<(), StoreError> {
        let mut state = self.state();
        state.complete.clear();
        state.visibility.clear();
        state.unlisted.clear();
        state.delivered.clear();
        Ok(())
    }
}

impl State {
    fn deliver(&mut self, write: VisibilityWrite, capabilities: Capabilities) {
        let keeps_tombstone = matches!(write, VisibilityWrite::Delete { .. })
            || capabilities == Capabilities::WEAKEST;
        match write {
            VisibilityWrite::Put(record) => {
                let key = (record.namespace_id.clone(), record.run_id.clone());
                let stored = self.visibility.get(&key).map(|stored| stored.version);
                let newest = stored.max(self.unlisted.get(&key).copied());
                if newest.is_none_or(|newest| newest < record.version) {
                    self.visibility.insert(key, *record);
                }
            }
            VisibilityWrite::Delete {
                namespace_id,
                run_id,
                version,
            }
            | VisibilityWrite::Purge {
                namespace_id,
                run_id,
                version,
            } => {
                let key = (namespace_id, run_id);
                if keeps_tombstone {
                    let removed = self.unlisted.entry(key.clone()).or_insert(version);
                    *removed = version.max(*removed);
                }
                let stored = self.visibility.get(&key);
                if stored.is_some_and(|stored| stored.version <= version) {
                    self.visibility.remove(&key);
                }
            }
        }
    }

    fn matching<'a>(
        &'a self,
        namespace_id: &'a NamespaceId,
        query: &'a Query,
    ) -> impl Iterator<Item = &'a VisibilityRecord> {
        self.visibility
            .range((namespace_id.clone(), RunId::default())..)
            .take_while(move |((of, _), _)| of == namespace_id)
            .map(|(_, record)| record)
            .filter(move |record| query.matches(record))
    }
}
