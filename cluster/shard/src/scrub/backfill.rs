//! Stores the digests and the checksum of a run that has none, such as one of an earlier release.
//!
//! The write has no tasks and changes nothing that the API shows.

use cluster_core::{Durability, MutableState, Transition};
use proto_ids::FormatLevel;

use super::{
    damage::CheckError,
    history::{BranchReader, Prefix},
    run::decode,
};
use crate::{shard::Shard, txn::Txn};

/// The most events that are read under the lock because they were appended during the scrub.
const APPENDED_EVENTS_MAX: i64 = 1_000;

/// Stores the digests of `scrubbed`, which the scrub computed without the lock. If that is not
/// possible now, the next scrub retries.
pub(super) async fn store(shard: &Shard, scrubbed: &MutableState) -> Result<(), CheckError> {
    let (host, key) = (&shard.0.host, &scrubbed.key);
    // A switchover waits until runs stop changing.
    let namespace = host.deps.registry.by_id(&key.namespace_id);
    let is_writable = namespace.is_some_and(|n| n.is_replicated() && !n.pause.is_on());
    if !is_writable || host.deps.clusters.format_level() < FormatLevel::V3 {
        return Ok(());
    }
    let mut txn = Txn::begin_settled(shard, key).await?;
    let Some(stored) = txn.stored_run(key).await? else {
        return Ok(());
    };
    if txn.has_write_behind(&key.run_id) || txn.peek(&key.run_id).await?.is_none() {
        return Ok(());
    }
    let mut versions = decode(key, stored.clone())?.versions;
    txn.start_checksum(key, &stored)?;
    let reader = BranchReader::new(shard, scrubbed.execution_info.history_size, false);
    for history in &mut versions.histories {
        if history.digest.is_some() {
            continue;
        }
        let mut before = scrubbed.versions.histories.iter();
        let before = before.find(|before| before.branch == history.branch);
        let Some((last, digest)) = before.and_then(|before| before.last().zip(before.digest))
        else {
            continue;
        };
        let appended = history.last().unwrap_or_default().event_id.get() - last.event_id.get();
        let prefix = Prefix {
            next_event_id: last.event_id.next(),
            digest,
        };
        history.digest = match appended {
            0 => Some(digest),
            1..=APPENDED_EVENTS_MAX => Some(reader.check(history, prefix).await?.digest),
            _ => None,
        };
    }
    if let Some(run) = txn.run(&key.run_id).await? {
        for (cached, stored) in run.versions.histories.iter_mut().zip(versions.histories) {
            if (&cached.branch, &cached.items) == (&stored.branch, &stored.items) {
                cached.digest = cached.digest.or(stored.digest);
            }
        }
        let transition = Transition {
            durability: Durability::Durable,
            ..Transition::default()
        };
        txn.put(&key.run_id, transition)?;
    }
    Ok(txn.commit().await?)
}
