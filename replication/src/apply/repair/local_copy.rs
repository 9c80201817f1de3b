//! Reads as much of this cluster's copy of a run as is readable.

use std::collections::BTreeSet;

use cluster_core::{BranchDigest, BranchToken, EventBatch, MutableState};
use cluster_shard::{ReadError, Shard, ShardError};
use proto_ids::{EventId, RunKey};
use proto_messages::temporal::api::history::v1::{HistoryEvent, history_event::Attributes};
use replication_ndc::divergence::BranchCopy;
use replication_peer::wire;

/// Batches in one read.
const PAGE: usize = 1_000;

/// Failed reads after which the rest of a branch counts as unreadable.
const FAILED_READS_MAX: usize = 1_000;

/// This cluster's copy of a run.
pub(super) struct LocalCopy {
    pub(super) key: RunKey,
    /// `None` if the run is missing or its state is unreadable.
    pub(super) state: Option<MutableState>,
    /// The branches in the order of the state's, followed by those that the state does not name.
    pub(super) branches: Vec<BranchCopy>,
    /// The readable batches of the current branch.
    pub(super) batches: Vec<EventBatch>,
    /// The branches that certainly belong to this run, and are deleted with the copy.
    pub(super) tokens: Vec<BranchToken>,
    /// Whether the state or an event is unreadable, or a branch fails its digest.
    pub(super) is_damaged: bool,
    /// Whether the state names another run's history, because the row was overwritten. The repair
    /// must neither delete that history nor reapply its events.
    pub(super) is_foreign: bool,
}

impl LocalCopy {
    /// Reads the run. Damage is recorded in the result; only a failing store is an error.
    pub(super) async fn read(shard: &Shard, key: &RunKey) -> Result<Self, ShardError> {
        let mut copy = Self {
            key: key.clone(),
            state: None,
            branches: Vec::new(),
            batches: Vec::new(),
            tokens: Vec::new(),
            is_damaged: false,
            is_foreign: false,
        };
        let state = match shard.read_stored(key, MutableState::clone).await {
            Ok(state) => state,
            Err(ReadError::NotFound) => return Ok(copy),
            Err(ReadError::Shard(ShardError::Corrupt(_))) => {
                copy.is_damaged = true;
                return Ok(copy);
            }
            Err(ReadError::Shard(error)) => return Err(error),
        };
        for (index, history) in state.versions.histories.iter().enumerate() {
            let last = history.last().unwrap_or_default().event_id;
            let mut batches = read_branch(shard, key, &history.branch, last.next()).await?;
            batches.retain(|b| history.version_of(b.first_event_id()) == Some(b.version()));
            let events = flatten(&batches);
            if owner(&history.branch.tree_id, &events) != key.run_id.as_str() {
                (copy.is_damaged, copy.is_foreign) = (true, true);
                continue;
            }
            let is_verified = history.digest == Some(BranchDigest::EMPTY.extend_all(&events));
            copy.is_damaged |= events.len() as i64 != last.get();
            copy.is_damaged |= history.digest.is_some() && !is_verified;
            copy.branches.push(BranchCopy {
                events,
                is_verified,
            });
            copy.tokens.push(history.branch.clone());
            if index == state.versions.current {
                copy.batches = batches;
            }
        }
        copy.state = Some(state);
        Ok(copy)
    }

    /// Adds the run's stored branches that its state does not name, because the state is unreadable
    /// or an earlier repair was interrupted. `other` is another cluster's copy, whose resets name
    /// the history trees that the run may be stored in.
    pub(super) async fn add_unlisted_branches(
        &mut self,
        shard: &Shard,
        other: &BranchCopy,
    ) -> Result<(), ShardError> {
        let run_id = self.key.run_id.to_string();
        let bases = other.events.iter().filter_map(reset).map(|(base, _)| base);
        let trees: BTreeSet<&str> = bases.chain([run_id.as_str()]).collect();
        for tree in trees {
            for token in shard.branches_of_tree(tree).await? {
                if self.tokens.iter().any(|t| t.branch_id == token.branch_id) {
                    continue;
                }
                let batches = read_branch(shard, &self.key, &token, i64::MAX.into()).await?;
                let events = flatten(&batches);
                if owner(tree, &events) == run_id {
                    self.branches.push(BranchCopy {
                        events,
                        is_verified: false,
                    });
                }
                // A fork may belong to another run whose reset event is unreadable.
                if tree == run_id && token.ancestors.is_empty() {
                    self.tokens.push(token);
                }
            }
        }
        Ok(())
    }

    /// The run's buffered events.
    pub(super) fn buffered(&self) -> Vec<HistoryEvent> {
        let events = self.own_state().map(|state| state.buffered.iter());
        events.into_iter().flatten().cloned().collect()
    }

    /// The state, unless it is unreadable or belongs to another run.
    pub(super) fn own_state(&self) -> Option<&MutableState> {
        self.state.as_ref().filter(|_| !self.is_foreign)
    }

    /// The first event that differs from `other`'s event of the same id and version.
    pub(super) fn first_difference(&self, other: &BranchCopy) -> Option<EventId> {
        let branches = self.branches.iter();
        branches.filter_map(|own| own.first_difference(other)).min()
    }
}

/// The events of these batches.
pub(super) fn flatten(batches: &[EventBatch]) -> Vec<HistoryEvent> {
    let events = batches.iter().flat_map(|batch| &batch.events);
    events.cloned().collect()
}

/// The id of the run that a branch of `tree` with these events belongs to.
fn owner<'a>(tree: &'a str, events: &'a [HistoryEvent]) -> &'a str {
    let last_reset = events.iter().rev().find_map(reset);
    last_reset.map_or(tree, |(_, new_run)| new_run)
}

/// The base run and the new run, if the event records a reset.
fn reset(event: &HistoryEvent) -> Option<(&str, &str)> {
    match &event.attributes {
        Some(Attributes::WorkflowTaskFailedEventAttributes(a)) if a.base_run_id != a.new_run_id => {
            Some((&a.base_run_id, &a.new_run_id))
        }
        _ => None,
    }
}

/// Reads a branch's batches below `until`, and skips the unreadable ones.
async fn read_branch(
    shard: &Shard,
    key: &RunKey,
    branch: &BranchToken,
    until: EventId,
) -> Result<Vec<EventBatch>, ShardError> {
    let mut batches: Vec<EventBatch> = Vec::new();
    let (mut from, mut failed_reads) = (EventId::new(1), 0);
    while from < until && failed_reads < FAILED_READS_MAX {
        // One unreadable node can fail a whole page.
        let limit = if failed_reads == 0 { PAGE } else { 1 };
        let nodes = match shard.history(key, Some(branch), from, until, limit).await {
            Ok(page) => page.batches,
            Err(ReadError::NotFound) => Vec::new(),
            Err(ReadError::Shard(ShardError::Corrupt(_))) => {
                from = if limit == 1 { from.next() } else { from };
                failed_reads += 1;
                continue;
            }
            Err(ReadError::Shard(error)) => return Err(error),
        };
        let Some(last) = nodes.last() else { break };
        from = last.next.max(from.next());
        for node in nodes {
            let follows = |before: &EventBatch| before.next_event_id() <= node.first;
            if batches.last().is_none_or(follows)
                && let Ok(batch) = wire::batch_from_blob(&wire::blob(node.data))
                && batch.first_event_id() == node.first
            {
                batches.push(batch);
            }
        }
    }
    Ok(batches)
}
