//! Pages of spill queues.

use bytes::Bytes;
use cluster_shard_state::{Attempts, SpilledTask};
use prost::Message;
use proto_ids::Timestamp;
use proto_messages::meridian::record::v1::{SpillPage, spill_page::Entry};

use super::{RecordError, decode_message, decode_tasks, encode_tasks};

pub(crate) fn encode_spill_page(written: Timestamp, tasks: &[SpilledTask]) -> Bytes {
    let runs = tasks.chunk_by(|a, b| a.task.run == b.task.run && a.attempts == b.attempts);
    let entries = runs.map(|tasks| Entry {
        tasks: encode_tasks(
            &tasks[0].task.run,
            &Vec::from_iter(tasks.iter().map(|spilled| spilled.task.as_ref())),
        ),
        attempts: tasks[0].attempts.count(),
    });
    let page = SpillPage {
        written: written.nanos(),
        entries: entries.collect(),
    };
    page.encode_to_vec().into()
}

/// Returns when the page was written, and its tasks.
pub(crate) fn decode_spill_page(data: &[u8]) -> Result<(Timestamp, Vec<SpilledTask>), RecordError> {
    let page: SpillPage = decode_message("spill page", data)?;
    let mut tasks = Vec::new();
    for entry in page.entries {
        let decoded = decode_tasks(&entry.tasks)?.into_iter();
        tasks.extend(decoded.map(|task| SpilledTask {
            task: task.into(),
            attempts: Attempts::new(entry.attempts),
        }));
    }
    Ok((Timestamp::from_nanos(page.written), tasks))
}
