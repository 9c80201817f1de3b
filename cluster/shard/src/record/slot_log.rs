//! Pages of slot logs, which are stored like those of spill queues.

use std::collections::BTreeSet;

use bytes::Bytes;
use cluster_shard_state::LogAppend;
use prost::Message;
use proto_ids::{NamespaceId, RunKey};
use proto_messages::meridian::record::v1::{
    SlotLogPage,
    slot_log_page::{CompleteQueues, Run},
};

use super::{RecordError, decode_message};

const PREFIX: &str = "slots/";

/// Returns the name of a namespace's slot log among a shard's spill queues.
pub(crate) fn slot_log_name(namespace_id: &NamespaceId) -> String {
    format!("{PREFIX}{namespace_id}")
}

/// Returns the namespace whose slot log has this name, or `None` for a spill queue of tasks.
pub fn slot_log_namespace(name: &str) -> Option<NamespaceId> {
    name.strip_prefix(PREFIX).map(NamespaceId::from)
}

pub(crate) fn encode_slot_page(append: &LogAppend) -> Bytes {
    let runs = append.runs.iter().map(|run| Run {
        workflow_id: run.workflow_id.to_string(),
        run_id: run.run_id.to_string(),
    });
    let page = SlotLogPage {
        runs: runs.collect(),
        complete: append.complete.as_ref().map(|names| CompleteQueues {
            names: names.iter().cloned().collect(),
        }),
    };
    page.encode_to_vec().into()
}

/// Returns the page's runs, and the complete task queues if it has them.
pub(crate) fn decode_slot_page(
    namespace_id: &NamespaceId,
    data: &[u8],
) -> Result<(Vec<RunKey>, Option<BTreeSet<String>>), RecordError> {
    let page: SlotLogPage = decode_message("slot log page", data)?;
    let key = |run: &Run| RunKey::new(namespace_id.as_str(), &*run.workflow_id, &*run.run_id);
    let complete = page.complete.map(|it| BTreeSet::from_iter(it.names));
    Ok((page.runs.iter().map(key).collect(), complete))
}
