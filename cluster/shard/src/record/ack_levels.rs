//! Where a shard's queues stand.

use std::collections::BTreeMap;

use bytes::Bytes;
use cluster_shard_state::{AckLevels, LogPosition, Reader, StoredLog};
use prost::Message;
use proto_ids::{ClusterName, TaskId};
use proto_messages::meridian::record::v1::{self as stored, stored_change_log::End};

use super::{RecordError, decode_message};

pub(crate) fn encode_ack_levels(p: &AckLevels) -> Bytes {
    let stored = stored::AckLevels {
        transfer: p.transfer.get(),
        timer: p.timer.get(),
        visibility: p.visibility.get(),
        replication: p.replication.get(),
        readers: BTreeMap::new(),
        stands: p
            .readers
            .iter()
            .map(|(name, reader)| (name.clone(), reader_to_record(reader)))
            .collect(),
        dropped: Some(p.dropped.get()),
        checkpoint: None,
        change_log: p.change_log.as_ref().map(log_to_record),
    };
    Bytes::from(stored.encode_to_vec())
}

pub(crate) fn decode_ack_levels(data: &[u8]) -> Result<AckLevels, RecordError> {
    let p: stored::AckLevels = decode_message("queue positions", data)?;
    let replication = TaskId::new(p.replication);
    // Records without it were written when trimming told nobody; all up to the level may be gone by then.
    let dropped = p.dropped.map_or(replication, TaskId::new);
    let stands = p.stands.into_iter();
    let stands = stands.map(|(name, reader)| (name, reader_from_record(reader)));
    // Such a level waited for the readers of then: they have what it passed.
    let older = p.readers.into_iter().map(|(name, acked)| {
        let reader = Reader {
            connected: true,
            acked: TaskId::new(acked).max(dropped.next()),
            ..Reader::default()
        };
        (name, reader)
    });
    Ok(AckLevels {
        transfer: TaskId::new(p.transfer),
        timer: TaskId::new(p.timer),
        visibility: TaskId::new(p.visibility),
        replication,
        readers: older.chain(stands).collect(),
        dropped,
        change_log: p.change_log.map(log_from_record),
    })
}

fn reader_to_record(reader: &Reader) -> stored::Reader {
    stored::Reader {
        incarnation: reader.incarnation.clone(),
        acked: reader.acked.get(),
        complete_since: reader.complete_since.get(),
        needs_resync: reader.needs_resync,
        connected: reader.connected,
    }
}

fn reader_from_record(reader: stored::Reader) -> Reader {
    Reader {
        incarnation: reader.incarnation,
        acked: TaskId::new(reader.acked),
        complete_since: TaskId::new(reader.complete_since),
        needs_resync: reader.needs_resync,
        connected: reader.connected,
    }
}

fn log_to_record(log: &StoredLog) -> stored::StoredChangeLog {
    let end = |at: &LogPosition| End {
        id: at.log_id,
        position: at.position,
    };
    stored::StoredChangeLog {
        epoch: log.epoch,
        owners: log.owners.iter().map(end).collect(),
        instances: log.instances.iter().map(end).collect(),
        range_end: log.range_end,
        complete_after: log.complete_after,
        readers: log.readers.iter().map(ToString::to_string).collect(),
    }
}

fn log_from_record(log: stored::StoredChangeLog) -> StoredLog {
    let position = |end: &End| LogPosition {
        log_id: end.id,
        position: end.position,
    };
    StoredLog {
        epoch: log.epoch,
        owners: log.owners.iter().map(position).collect(),
        instances: log.instances.iter().map(position).collect(),
        range_end: log.range_end,
        complete_after: log.complete_after,
        readers: log.readers.into_iter().map(ClusterName::new).collect(),
    }
}
