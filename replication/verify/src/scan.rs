//! Lists the keys of all runs, from all history hosts concurrently. The place of a scan is a
//! [`VerificationPass`], so that the standing verification can store it.

use std::collections::BTreeSet;

use cluster_rpc::ReplicationClient;
use futures::future::join_all;
use proto_messages::meridian::record::v1::{VerificationPass, verification_pass::Cursor};
use proto_replication::meridian::replication::v1::{ListShardRunKeysRequest, ShardRunKey};
use replication_peer::comparison::ReadFailure;

/// The most shards of one host in a step. Small shards thereby share one call to the remote cluster.
const SHARDS_PER_STEP: usize = 16;

/// The result of one step of a scan.
#[derive(Default)]
pub(crate) struct Listed {
    pub keys: Vec<ShardRunKey>,
    /// The shards that were read, each with its new cursor, or `None` if it is finished.
    pub pages: Vec<(i32, Option<Cursor>)>,
    /// A shard that could not be read. The other hosts' keys are listed nevertheless.
    pub failure: Option<ReadFailure>,
}

/// Returns a scan of these shards.
pub(crate) fn over(shard_ids: impl IntoIterator<Item = i32>) -> VerificationPass {
    let shard_ids = BTreeSet::from_iter(shard_ids);
    VerificationPass {
        shard_ids: shard_ids.into_iter().rev().collect(),
        ..Default::default()
    }
}

/// Lists the next keys, at most `per_host` from each host.
pub(crate) async fn list(
    shards: &ReplicationClient,
    scan: &VerificationPass,
    per_host: usize,
) -> Listed {
    let left = Vec::from_iter(scan.shard_ids.iter().rev().copied());
    let mut reads = Vec::new();
    for shard_ids in shards.group_by_host(left, |id| *id) {
        reads.push(list_host(shards, scan, shard_ids, per_host));
    }
    let mut all = Listed::default();
    for listed in join_all(reads).await {
        all.keys.extend(listed.keys);
        all.pages.extend(listed.pages);
        all.failure = all.failure.or(listed.failure);
    }
    all
}

/// Advances a scan past the keys that were listed.
pub(crate) fn advance(scan: &mut VerificationPass, listed: &Listed) {
    for (shard_id, cursor) in &listed.pages {
        if let Some(cursor) = cursor {
            scan.cursors.insert(*shard_id, cursor.clone());
        } else {
            scan.cursors.remove(shard_id);
            scan.shard_ids.retain(|id| id != shard_id);
        }
    }
}

async fn list_host(
    shards: &ReplicationClient,
    scan: &VerificationPass,
    shard_ids: Vec<i32>,
    limit: usize,
) -> Listed {
    let mut listed = Listed::default();
    for shard_id in shard_ids.into_iter().take(SHARDS_PER_STEP) {
        let after = scan.cursors.get(&shard_id).cloned();
        let request = ListShardRunKeysRequest {
            shard_id,
            after: after.map(|cursor| ShardRunKey {
                namespace_id: cursor.namespace_id,
                workflow_id: cursor.workflow_id,
                run_id: cursor.run_id,
            }),
            page_size: u32::try_from(limit - listed.keys.len()).unwrap_or(u32::MAX),
        };
        let page = match shards.list_shard_run_keys(request).await {
            Ok(page) => page,
            Err(status) => {
                listed.failure = Some(ReadFailure { shard_id, status });
                break;
            }
        };
        let last = page.runs.last().filter(|_| page.more).cloned();
        let cursor = last.map(|key| Cursor {
            namespace_id: key.namespace_id,
            workflow_id: key.workflow_id,
            run_id: key.run_id,
        });
        listed.pages.push((shard_id, cursor));
        listed.keys.extend(page.runs);
        if limit <= listed.keys.len() {
            break;
        }
    }
    listed
}
