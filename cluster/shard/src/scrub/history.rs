//! Checks the stored events of a branch against its version history and its digest.

use cluster_core::{BranchDigest, VersionHistory};
use proto_ids::EventId;
use proto_messages::{Wire, temporal::api::history::v1::History};
use schema_store::{
    execution::{BranchRecord, HistoryNode},
    history::{Direction, HistoryRange},
};

use super::damage::{CheckError, Damage};
use crate::{record, shard::Shard, small_batches};

/// A history up to this size is read in pages of [`NODES_SMALL`] nodes.
const SMALL_HISTORY_BYTES: i64 = 4 << 20;
const NODES_SMALL: usize = 256;
/// The page size for larger histories, whose nodes may have megabytes each.
const NODES_LARGE: usize = 16;
/// The cost of reading a page, relative to sending a run to another cluster.
const PAGE_COST: f64 = 1.0;

/// Reads branches of one run from the store.
pub(super) struct BranchReader<'a> {
    shard: &'a Shard,
    nodes_per_page: usize,
    yields: bool,
}

/// The part of a branch that has been checked.
#[derive(Clone, Copy, Debug)]
pub(super) struct Prefix {
    pub(super) next_event_id: EventId,
    pub(super) digest: BranchDigest,
}

impl Prefix {
    pub(super) fn empty() -> Self {
        Self {
            next_event_id: EventId::new(1),
            digest: BranchDigest::EMPTY,
        }
    }
}

impl<'a> BranchReader<'a> {
    /// With `yields`, the reader waits for a background turn between pages.
    pub(super) fn new(shard: &'a Shard, history_bytes: i64, yields: bool) -> Self {
        let is_small = history_bytes <= SMALL_HISTORY_BYTES;
        Self {
            shard,
            nodes_per_page: if is_small { NODES_SMALL } else { NODES_LARGE },
            yields,
        }
    }

    /// Checks the events after `prefix`, and returns the whole branch with its computed digest.
    ///
    /// Events beyond the end of the version history belong to later or failed writes, and are
    /// ignored.
    pub(super) async fn check(
        &self,
        history: &VersionHistory,
        mut prefix: Prefix,
    ) -> Result<Prefix, CheckError> {
        let damage = |cause: String| Damage::History {
            branch: history.branch.clone(),
            description: format!("the stored history is damaged: {cause}"),
        };
        let branch = record::branch_record(self.shard.id(), &history.branch);
        let end = history.last().unwrap_or_default().event_id.next();
        let store = &self.shard.0.host.deps.store.history;
        // A page begins with the last node of the page before, so that no overlap is missed.
        let mut last_node: Option<i64> = None;
        loop {
            let range = HistoryRange {
                shard: self.shard.id(),
                branch: branch.clone(),
                from: last_node.unwrap_or(prefix.next_event_id.get()),
                until: end.get(),
                limit: self.nodes_per_page,
                direction: Direction::Forward,
            };
            let nodes = small_batches::read(&**store, &range).await;
            let nodes = nodes.map_err(|error| CheckError::of_read(error, damage))?;
            let is_last_page = nodes.len() < self.nodes_per_page;
            let repeated = nodes.first().is_some_and(|n| Some(n.node_id) == last_node);
            for node in nodes.into_iter().skip(usize::from(repeated)) {
                last_node = Some(node.node_id);
                prefix = check_node(history, &branch, node, prefix, end).map_err(damage)?;
            }
            if is_last_page {
                break;
            }
            if self.yields {
                self.shard.background_turn(PAGE_COST, 1).await;
            }
        }
        if prefix.next_event_id < end {
            return Err(damage(format!("event {} is missing", prefix.next_event_id)).into());
        }
        if history.digest.is_some_and(|stored| stored != prefix.digest) {
            return Err(damage("its events do not match their digest".to_owned()).into());
        }
        Ok(prefix)
    }
}

/// Checks that `node` continues `prefix`, and returns the longer prefix.
fn check_node(
    history: &VersionHistory,
    branch: &BranchRecord,
    node: HistoryNode,
    mut prefix: Prefix,
    end: EventId,
) -> Result<Prefix, String> {
    let first = node.node_id;
    if first > prefix.next_event_id.get() {
        return Err(format!("event {} is missing", prefix.next_event_id));
    }
    if first < prefix.next_event_id.get() {
        return Err(format!("event {first} is stored twice"));
    }
    let events = History::from_wire(node.data)
        .map_err(|error| format!("the batch at event {first} cannot be decoded: {error}"))?
        .events;
    let ids = events.iter().map(|event| event.event_id);
    if events.is_empty() || !ids.eq(first..node.next_node_id) {
        return Err(format!("the batch at event {first} has wrong event ids"));
    }
    // An ancestor's node can reach past the fork. The events after the fork are another branch's.
    let ancestors = branch.ancestors.iter();
    let forks = ancestors.filter(|(id, _, _)| *id == node.branch_id && *id != branch.branch_id);
    let fork = forks.map(|(_, _, fork)| *fork).max().unwrap_or(i64::MAX);
    for event in events.iter().filter(|e| e.event_id < fork.min(end.get())) {
        let id = EventId::new(event.event_id);
        if history.version_of(id) != Some(event.version.into()) {
            return Err(format!(
                "event {id} has the wrong version {}",
                event.version
            ));
        }
        prefix = Prefix {
            next_event_id: id.next(),
            digest: prefix.digest.extend(event),
        };
    }
    Ok(prefix)
}
