//! Checks that every stored branch digest is the digest of the branch's stored events.

use cluster_core::{BranchDigest, BranchToken, VersionHistory};
use prost::Message;
use proto_ids::ShardId;
use proto_messages::temporal::api::history::v1::{History, HistoryEvent};
use schema_store::{
    execution::BranchRecord,
    history::{Direction, HistoryRange},
};

use super::Stored;

/// More nodes than a history has.
const NODES_MAX: usize = 1_000_000;

impl Stored<'_> {
    /// Returns a fault for each branch whose digest is stale.
    pub(super) async fn wrong_digests(&self) -> anyhow::Result<Vec<String>> {
        let mut faults = Vec::new();
        for (shard, part) in &self.shards {
            for run in &part.runs {
                for history in &run.versions.histories {
                    if let Some(stored) = history.digest
                        && let Some(events) = self.events(*shard, history).await?
                        && stored != BranchDigest::EMPTY.extend_all(&events)
                    {
                        faults.push(format!(
                            "{}: the digest of branch {} does not match its events",
                            run.key, history.branch.branch_id
                        ));
                    }
                }
            }
        }
        Ok(faults)
    }

    /// Returns `None` if events are missing, as they are while a run is being deleted.
    pub(super) async fn events(
        &self,
        shard: ShardId,
        history: &VersionHistory,
    ) -> anyhow::Result<Option<Vec<HistoryEvent>>> {
        let until = history.last().unwrap_or_default().event_id.next().get();
        let branch = record(shard, &history.branch);
        let range = HistoryRange {
            shard,
            branch: branch.clone(),
            from: 1,
            until,
            limit: NODES_MAX,
            direction: Direction::Forward,
        };
        let mut events = Vec::new();
        for node in cluster_shard::read_history_rows(&*self.store.history, range).await? {
            // An ancestor's node may reach past the fork.
            let mut ancestors = branch.ancestors.iter();
            let ancestor = ancestors.rfind(|(id, _, _)| *id == node.branch_id);
            let end = ancestor.map_or(until, |(_, _, end)| *end);
            let batch = History::decode(node.data)?.events.into_iter();
            events.extend(batch.filter(|event| event.event_id < end));
        }
        Ok((events.len() as i64 + 1 >= until).then_some(events))
    }
}

fn record(shard: ShardId, branch: &BranchToken) -> BranchRecord {
    let ancestors = branch.ancestors.iter();
    BranchRecord {
        shard,
        tree_id: branch.tree_id.clone(),
        branch_id: branch.branch_id.clone(),
        ancestors: ancestors
            .map(|a| (a.branch_id.clone(), a.begin.get(), a.end.get()))
            .collect(),
    }
}
