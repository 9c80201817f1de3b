//! Looking up current pointers, which every start does: one round trip for all that wait.

use proto_ids::{NamespaceId, ShardId, WorkflowId};
use schema_store::{StoreError, execution::CurrentRecord};

use super::{
    Connection,
    database::Database,
    execution::{self, PointerRow},
    fail,
};
use crate::lookups::{self, by_position};

/// Lookups that share round trips.
pub(super) struct Lookups {
    db: Database,
    pointers: lookups::Lookups<Wanted, Vec<PointerRow>>,
}

type Wanted = (ShardId, NamespaceId, WorkflowId);

type Row = (i64, String, String, i64, i64, i64, String);

impl Lookups {
    pub(super) fn new(db: Database) -> Self {
        Self {
            db,
            pointers: lookups::Lookups::default(),
        }
    }

    /// The current pointer of a workflow id, as it is stored at some moment of this call.
    pub(super) async fn current(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, StoreError> {
        let wanted = (shard, namespace_id.clone(), workflow_id.clone());
        let connect = || self.db.take();
        let mut rows = self.pointers.get(wanted, connect, ask).await?;
        rows.pop().map(execution::pointer_of).transpose()
    }
}

async fn ask(
    mut conn: Connection,
    wanted: Vec<Wanted>,
) -> Result<Vec<Vec<PointerRow>>, StoreError> {
    let mut rows: Vec<Row> = Vec::new();
    if !wanted.is_empty() {
        let shards: Vec<_> = wanted.iter().map(|w| i64::from(w.0.get())).collect();
        let namespaces: Vec<_> = wanted.iter().map(|w| w.1.as_str()).collect();
        let workflows: Vec<_> = wanted.iter().map(|w| w.2.as_str()).collect();
        let asked = sqlx::query_as(
            "SELECT w.position - 1, c.run_id, c.request_id, c.status, c.last_write_version, c.start_time, c.first_run_id
             FROM unnest($1::BIGINT[], $2::TEXT[], $3::TEXT[]) WITH ORDINALITY
                 AS w (shard_id, namespace_id, workflow_id, position)
             JOIN current_run AS c ON c.shard_id = w.shard_id AND c.namespace_id = w.namespace_id
                 AND c.workflow_id = w.workflow_id",
        )
        .bind(shards)
        .bind(namespaces)
        .bind(workflows)
        .fetch_all(&mut conn);
        rows = asked.await.map_err(fail)?;
    }
    drop(conn);
    let rows = rows.into_iter();
    let rows = rows.map(|r| (r.0, (r.1, r.2, r.3, r.4, r.5, r.6)));
    Ok(by_position(wanted.len(), rows))
}
