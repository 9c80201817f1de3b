//! Reading history branches.

use async_trait::async_trait;
use proto_ids::ShardId;
use schema_store::{
    StoreError,
    execution::{BranchRecord, HistoryNode},
    history::{Direction, HistoryRange, HistoryStore, Segment, segments},
};

use super::{Backend, Connection, execution::limit_of, fail};
use crate::{place::ancestors_decode, text::Text};

const FORWARD: &str = "SELECT node_id, next_node_id, data FROM history_node
    WHERE shard_id = $1 AND tree_id = $2 AND branch_id = $3 AND node_id >= $4 AND node_id < $5 AND next_node_id > $6
    ORDER BY node_id LIMIT CAST($7 AS BIGINT)";

const REVERSE: &str = "SELECT node_id, next_node_id, data FROM history_node
    WHERE shard_id = $1 AND tree_id = $2 AND branch_id = $3 AND node_id >= $4 AND node_id < $5 AND next_node_id > $6
    ORDER BY node_id DESC LIMIT CAST($7 AS BIGINT)";

/// Node id, next node id, data.
pub(super) type NodeRow = (i64, i64, Vec<u8>);

/// The part of a range that is one branch's own nodes.
pub(super) struct Stretch<'a> {
    pub(super) range: &'a HistoryRange,
    pub(super) segment: Segment<'a>,
    /// Most nodes.
    pub(super) limit: usize,
}

impl Stretch<'_> {
    /// Its nodes begin below this id.
    pub(super) fn end(&self) -> i64 {
        self.segment.end.min(self.range.until)
    }

    /// Its nodes in the order of the range, by a statement of its own.
    pub(super) async fn read(&self, conn: &mut Connection) -> Result<Vec<NodeRow>, StoreError> {
        let statement = match self.range.direction {
            Direction::Forward => FORWARD,
            Direction::Reverse => REVERSE,
        };
        let rows = sqlx::query_as(statement)
            .bind(i64::from(self.range.shard.get()))
            .bind(&self.range.branch.tree_id)
            .bind(self.segment.branch_id)
            .bind(self.segment.begin)
            .bind(self.end())
            .bind(self.range.from)
            .bind(limit_of(self.limit))
            .fetch_all(conn);
        rows.await.map_err(fail)
    }
}

#[async_trait]
impl HistoryStore for Backend {
    async fn history_read(&self, range: HistoryRange) -> Result<Vec<HistoryNode>, StoreError> {
        // An ancestor's node that reaches past the fork counts only up to the fork.
        let mut wanted = segments(&range.branch);
        wanted.retain(|segment| segment.begin < range.until && segment.end > range.from);
        if range.direction == Direction::Reverse {
            wanted.reverse();
        }
        let mut nodes = Vec::new();
        for segment in wanted {
            if nodes.len() >= range.limit {
                break;
            }
            let stretch = Stretch {
                range: &range,
                segment,
                limit: range.limit - nodes.len(),
            };
            let rows = self.read_stretch(stretch).await?;
            nodes.extend(
                rows.into_iter()
                    .map(|(node_id, next_node_id, data)| HistoryNode {
                        tree_id: range.branch.tree_id.clone(),
                        branch_id: segment.branch_id.to_owned(),
                        node_id,
                        next_node_id,
                        data: data.into(),
                    }),
            );
        }
        Ok(nodes)
    }

    async fn history_branches(
        &self,
        shard: ShardId,
        tree_id: &str,
    ) -> Result<Vec<BranchRecord>, StoreError> {
        let mut conn = self.db.read().await?;
        branches(&mut conn, shard, tree_id).await
    }

    async fn history_delete(&self, branch: &BranchRecord) -> Result<(), StoreError> {
        let delete_batch = |batch| super::history_deletion::delete_batch(self, batch);
        self.deletions.delete(branch, delete_batch).await
    }
}

async fn branches(
    conn: &mut Connection,
    shard: ShardId,
    tree_id: &str,
) -> Result<Vec<BranchRecord>, StoreError> {
    let rows = sqlx::query_as(
        "SELECT branch_id, ancestors FROM history_branch WHERE shard_id = $1 AND tree_id = $2 ORDER BY branch_id",
    )
    .bind(i64::from(shard.get()))
    .bind(tree_id)
    .fetch_all(conn);
    let rows: Vec<(Text, Vec<u8>)> = rows.await.map_err(fail)?;
    let record = |(Text(branch_id), ancestors): (Text, Vec<u8>)| {
        Ok(BranchRecord {
            shard,
            tree_id: tree_id.to_owned(),
            branch_id,
            ancestors: ancestors_decode(&ancestors)?,
        })
    };
    rows.into_iter().map(record).collect()
}
