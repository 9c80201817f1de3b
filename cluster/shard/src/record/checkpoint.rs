//! The stored form of a checkpoint, which is part of the shard's row.

use std::sync::Arc;

use bytes::Bytes;
use cluster_shard_state::{LogCheckpoint, LogPosition, LoggedChange, RunCount};
use prost::Message;
use proto_ids::{ClusterName, NamespaceId, RangeId, RunKey};
use proto_messages::meridian::record::v1::{
    self as stored,
    change_log_checkpoint::{End, Entry},
};

use super::{RecordError, decode_message};
use crate::changes::Checkpoint;

/// Larger logs are left out, and their shard is compared again.
const BYTES_MAX: usize = 1 << 20;

/// Returns the state of a shard's row, with the checkpoint of the owner that held `range`.
pub(crate) fn with_checkpoint(
    state: &[u8],
    range: RangeId,
    checkpoint: Checkpoint,
) -> Result<Bytes, RecordError> {
    let mut state: stored::AckLevels = decode_message("queue positions", state)?;
    let logs = checkpoint.logs.into_iter();
    let logs = logs.filter_map(|(cluster, log)| Some((cluster.to_string(), log_to_record(log)?)));
    let mut record = stored::ShardCheckpoint {
        range: range.get(),
        instance_ids: checkpoint.instance_ids,
        logs: logs.collect(),
    };
    if BYTES_MAX < record.encoded_len() {
        record.logs.clear();
    }
    state.checkpoint = Some(record);
    Ok(state.encode_to_vec().into())
}

/// Returns the checkpoint in the state of a shard's row, and the range of the owner that stored it.
/// Leaves out what cannot be read.
pub(crate) fn decode_checkpoint(state: &[u8]) -> Option<(RangeId, Checkpoint)> {
    let record = stored::AckLevels::decode(state).ok()?.checkpoint?;
    let logs = record.logs.into_iter();
    let logs = logs.filter_map(|(name, log)| Some((ClusterName::new(name), log_from_record(log)?)));
    let checkpoint = Checkpoint {
        instance_ids: record.instance_ids,
        logs: logs.collect(),
    };
    Some((RangeId::new(record.range), checkpoint))
}

fn log_to_record(log: LogCheckpoint) -> Option<stored::ChangeLogCheckpoint> {
    let ids = Vec::from_iter(log.namespaces.iter());
    let index = |id: &NamespaceId| u32::try_from(ids.binary_search(&id).ok()?).ok();
    let entries = log.entries.iter().map(|(number, change)| {
        Some(match change {
            // A received change becomes an ordinary one, which costs one comparison.
            LoggedChange::Run(key) | LoggedChange::Received(key) => Entry {
                number: *number,
                namespace: index(&key.namespace_id)?,
                workflow_id: key.workflow_id.to_string(),
                run_id: key.run_id.to_string(),
                ..Entry::default()
            },
            LoggedChange::Count(id, count) => Entry {
                number: *number,
                namespace: index(id)?,
                runs: count.runs,
                closed_runs: count.closed_runs,
                ..Entry::default()
            },
        })
    });
    let ends = log.ends.iter().map(|end| End {
        log_id: end.log_id,
        position: end.position,
    });
    Some(stored::ChangeLogCheckpoint {
        ends: ends.collect(),
        trimmed: log.trimmed,
        namespace_ids: ids.iter().map(ToString::to_string).collect(),
        entries: entries.collect::<Option<_>>()?,
    })
}

fn log_from_record(log: stored::ChangeLogCheckpoint) -> Option<LogCheckpoint> {
    let ids = Vec::from_iter(log.namespace_ids.into_iter().map(NamespaceId::new));
    let entries = log.entries.into_iter().map(|entry| {
        let id = ids.get(entry.namespace as usize)?.clone();
        let count = RunCount {
            runs: entry.runs,
            closed_runs: entry.closed_runs,
        };
        let change = match entry.run_id.is_empty() {
            true => LoggedChange::Count(id, count),
            false => LoggedChange::Run(RunKey::new(id, entry.workflow_id, entry.run_id)),
        };
        Some((entry.number, change))
    });
    let ends = log.ends.iter().map(|end| LogPosition {
        log_id: end.log_id,
        position: end.position,
    });
    Some(LogCheckpoint {
        ends: ends.collect(),
        trimmed: log.trimmed,
        entries: entries.collect::<Option<_>>()?,
        namespaces: Arc::new(ids.into_iter().collect()),
    })
}
