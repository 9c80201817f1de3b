//! Lists the runs of a namespace, and exports runs from their shards.

use std::collections::{BTreeMap, VecDeque};

use futures::future::join_all;
use proto_failover::meridian::backup::v1::ScanPosition;
use proto_ids::{NamespaceId, RunKey, ShardId, Timestamp};
use proto_replication::meridian::replication::v1::{
    ExportRunsRequest, ExportedRun, RunToExport, ShardRunKey,
};
use replication_backup_log::times;

use crate::{
    deps::BackupDeps,
    error::{Error, Result, in_time},
};

/// The runs in a page, unless the caller needs fewer.
pub(crate) const PAGE_RUNS: usize = 500;
/// The calls in a wave. Each returns about a megabyte at most, or else one run.
const WAVE_CALLS: usize = 16;

/// Runs by their shard id.
pub(crate) type KeyPage = BTreeMap<i32, Vec<ShardRunKey>>;

/// Returns the next `limit` runs, and advances `position`. The page is empty at the end.
pub(crate) async fn next_keys(
    deps: &BackupDeps,
    namespace_id: &NamespaceId,
    position: &mut ScanPosition,
    limit: usize,
) -> Result<KeyPage> {
    let mut page = KeyPage::new();
    let mut room = limit;
    let mut shard_id = position.shard_id.max(1);
    let mut after = position.after.clone();
    while 0 < room && shard_id <= deps.shards.shard_count() {
        let start = after.map(|key| RunKey::new(key.namespace_id, key.workflow_id, key.run_id));
        let store = &deps.store.execution;
        let keys = store.run_list_in_namespace(ShardId::new(shard_id), namespace_id, start, room);
        let keys = Vec::from_iter(in_time(keys).await?.iter().map(|key| ShardRunKey {
            namespace_id: key.namespace_id.to_string(),
            workflow_id: key.workflow_id.to_string(),
            run_id: key.run_id.to_string(),
        }));
        room = room.saturating_sub(keys.len());
        after = keys.last().cloned();
        if !keys.is_empty() {
            page.insert(shard_id, keys);
        }
        if 0 < room {
            shard_id += 1;
            after = None;
        }
    }
    *position = ScanPosition { shard_id, after };
    Ok(page)
}

/// Returns the share of the shards that a scan has finished.
pub(crate) fn fraction(deps: &BackupDeps, position: &ScanPosition) -> f64 {
    f64::from(position.shard_id.max(1) - 1) / f64::from(deps.shards.shard_count())
}

/// Exports runs in waves of calls.
///
/// Each wave finishes before its results are returned. A call to a shard in this process can hold a
/// workflow's lock, so it must not be suspended while the caller waits for a bucket.
#[derive(Default)]
pub(crate) struct Export {
    requests: VecDeque<ExportRunsRequest>,
}

impl Export {
    /// Exports whole histories, at a rate that the hosts' clients do not notice.
    pub fn in_background(page: KeyPage, omit_closed_by: Option<Timestamp>) -> Self {
        let whole = |key| RunToExport {
            key: Some(key),
            known: None,
        };
        Self::from_iter(page.into_iter().map(|(shard_id, keys)| ExportRunsRequest {
            shard_id,
            runs: keys.into_iter().map(whole).collect(),
            omit_closed_by: omit_closed_by.and_then(times::to_wire),
            is_background: true,
        }))
    }

    pub fn is_done(&self) -> bool {
        self.requests.is_empty()
    }

    /// Returns the next runs of several shards. After a shard's error, its other runs are dropped.
    pub async fn next_wave(&mut self, deps: &BackupDeps) -> Vec<(i32, Result<Vec<ExportedRun>>)> {
        let wave = Vec::from_iter(self.requests.drain(..WAVE_CALLS.min(self.requests.len())));
        let calls = wave
            .iter()
            .map(|r| in_time(deps.shards.export_runs(r.clone())));
        let responses = join_all(calls).await;
        let mut results = Vec::new();
        for (mut request, response) in wave.into_iter().zip(responses) {
            let shard_id = request.shard_id;
            let runs = response.and_then(|response| match response.runs.len() {
                0 => Err(Error::Unavailable(format!(
                    "shard {shard_id} exported no run"
                ))),
                _ => Ok(response.runs),
            });
            if let Ok(runs) = &runs
                && runs.len() < request.runs.len()
            {
                request.runs.drain(..runs.len());
                self.requests.push_back(request);
            }
            results.push((shard_id, runs));
        }
        results
    }
}

impl FromIterator<ExportRunsRequest> for Export {
    fn from_iter<I: IntoIterator<Item = ExportRunsRequest>>(requests: I) -> Self {
        let requests = requests.into_iter().filter(|r| !r.runs.is_empty());
        Self {
            requests: requests.collect(),
        }
    }
}
