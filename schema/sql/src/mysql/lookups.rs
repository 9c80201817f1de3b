//! Reads of runs, current pointers and history. Concurrent lookups by key share a round trip.

use std::collections::HashMap;

use proto_ids::{NamespaceId, RunKey, ShardId, WorkflowId};
use schema_store::{
    StoreError,
    execution::{CurrentRecord, RunRecord},
};

use super::{
    Backend, Connection,
    database::decode,
    execution::{self, Part, PointerRow},
    fail,
    history::{NodeRow, Stretch},
    script::Script,
    writes::BY_WORKFLOW,
};
use crate::{
    literal::literals,
    lookups::{Lookups, by_position},
    text::Text,
};

/// One statement, so that the run and its items come from one snapshot. Each row starts with the
/// position of its key.
const RUN: &str = "SELECT ?, CAST(NULL AS SIGNED), X'', version, hot, start FROM run
    WHERE shard_id = ? AND run_id = ? AND namespace_id = ? AND workflow_id = ?
    UNION ALL SELECT ?, kind, id, NULL, value, NULL FROM run_item
    WHERE shard_id = ? AND run_id = ? AND namespace_id = ? AND workflow_id = ?";

const POINTERS: &str = "SELECT shard_id, namespace_id, workflow_id, run_id, request_id, status,
    last_write_version, start_time, first_run_id FROM current_run";

pub(super) type PointerKey = (ShardId, NamespaceId, WorkflowId);
pub(super) type PointerLookups = Lookups<PointerKey, Option<PointerRow>>;
pub(super) type RunLookups = Lookups<(ShardId, RunKey), Vec<Part>>;

impl Backend {
    pub(super) async fn look_up_run(
        &self,
        shard: ShardId,
        key: &RunKey,
    ) -> Result<Option<RunRecord>, StoreError> {
        let parts = self
            .runs
            .get((shard, key.clone()), || self.db.take(), read_runs);
        execution::run_of(key, parts.await?)
    }

    pub(super) async fn look_up_pointer(
        &self,
        shard: ShardId,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
    ) -> Result<Option<CurrentRecord>, StoreError> {
        let key = (shard, namespace_id.clone(), workflow_id.clone());
        let row = self
            .pointers
            .get(key, || self.lookups.take(), read_pointers);
        row.await?.map(execution::pointer_of).transpose()
    }

    pub(super) async fn read_stretch(
        &self,
        stretch: Stretch<'_>,
    ) -> Result<Vec<NodeRow>, StoreError> {
        stretch.read(&mut self.db.take().await?).await
    }
}

async fn read_runs(
    mut conn: Connection,
    keys: Vec<(ShardId, RunKey)>,
) -> Result<Vec<Vec<Part>>, StoreError> {
    let mut script = Script::new("read runs");
    for (position, (shard, key)) in (0i64..).zip(&keys) {
        let values = literals![
            position,
            *shard,
            &key.run_id,
            &key.namespace_id,
            &key.workflow_id
        ];
        script.push(RUN, [values; 2].as_flattened());
    }
    let mut parts = Vec::new();
    for row in conn.run_script(script).await.map_err(fail)? {
        let (position, kind, Text(id), version, value, start) = decode(&row)?;
        parts.push((position, (kind, id, version, value, start)));
    }
    Ok(by_position(keys.len(), parts.into_iter()))
}

async fn read_pointers(
    mut conn: Connection,
    keys: Vec<PointerKey>,
) -> Result<Vec<Option<PointerRow>>, StoreError> {
    let mut script = Script::new("read pointers");
    script.select(
        POINTERS,
        BY_WORKFLOW,
        keys.iter()
            .map(|(shard, namespace, workflow)| literals![*shard, namespace, workflow]),
    );
    let mut found: HashMap<PointerKey, PointerRow> = HashMap::new();
    for row in conn.run_script(script).await.map_err(fail)? {
        let (
            shard,
            Text(namespace),
            Text(workflow),
            Text(run),
            Text(request),
            status,
            version,
            start,
            Text(first),
        ) = decode(&row)?;
        let key = (ShardId::new(shard), namespace.into(), workflow.into());
        found.insert(key, (run, request, status, version, start, first));
    }
    Ok(keys.iter().map(|key| found.get(key).cloned()).collect())
}
