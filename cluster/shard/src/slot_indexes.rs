//! A shard's slot indexes, one for each namespace with concurrency limits.

use std::collections::BTreeMap;

use cluster_shard_state::SlotIndex;
use proto_ids::NamespaceId;

#[derive(Default)]
pub(crate) struct SlotIndexes {
    pub(crate) by_namespace: BTreeMap<NamespaceId, Followed>,
    /// The last [`Followed::upkeep`] that was given out.
    pub(crate) last_upkeep: u64,
}

pub(crate) struct Followed {
    pub(crate) index: SlotIndex,
    /// The pages up to this position were written before the index existed.
    pub(crate) inherited_until: i64,
    /// Names the background task that loads and scans. Each change of the limited task queues
    /// starts another, which ends the earlier one.
    pub(crate) upkeep: u64,
}
