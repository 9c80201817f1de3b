//! Reads a shard's slot indexes, and changes them and their logs with each commit.

use cluster_core::MutableState;
use cluster_shard_state::{Exhausted, LogChange, StartedAttempt};
use proto_ids::{NamespaceId, RunKey};
use schema_store::spill::{SpillPosition, SpillWrites};

use crate::{commit::SlotCommit, record, shard::Shard, slot_sessions::LimitedQueue};

impl Shard {
    /// Returns the attempts of a run that hold slots; `None` if its namespace has no index.
    pub(crate) fn slot_attempts(&self, run: &MutableState) -> Option<Vec<StartedAttempt>> {
        let indexes = self.0.slot_indexes.lock();
        let followed = indexes.by_namespace.get(&run.key.namespace_id)?;
        Some(followed.index.attempts_of(run))
    }

    /// Returns the started attempts of a task queue; `None` until they are loaded.
    pub(crate) fn slot_holders(
        &self,
        queue: &LimitedQueue,
    ) -> Option<Vec<(RunKey, StartedAttempt)>> {
        let indexes = self.0.slot_indexes.lock();
        let followed = indexes.by_namespace.get(&queue.namespace_id)?;
        followed.index.holders(&queue.name)
    }

    /// Whether the index also has the attempts that started before the limit was set.
    pub(crate) fn has_all_slots(&self, queue: &LimitedQueue) -> bool {
        let indexes = self.0.slot_indexes.lock();
        let followed = indexes.by_namespace.get(&queue.namespace_id);
        followed.is_some_and(|followed| followed.index.is_complete(&queue.name))
    }

    /// Adds the changes of the slot logs to a batch that leaves these runs with these attempts.
    pub(crate) fn plan_slot_logs(
        &self,
        mut writes: Vec<(RunKey, Vec<StartedAttempt>)>,
        spill: &mut SpillWrites,
    ) -> Result<Vec<SlotCommit>, Exhausted> {
        let mut commits = Vec::new();
        for (namespace_id, followed) in &self.0.slot_indexes.lock().by_namespace {
            let own = writes.extract_if(.., |(run, _)| run.namespace_id == *namespace_id);
            let mut commit = SlotCommit {
                namespace_id: namespace_id.clone(),
                writes: own.collect(),
                change: None,
            };
            if let Some(change) = followed.index.plan(&commit.writes) {
                // Task ids rise across owners, so the pages of earlier owners come first.
                let position = self.0.ownership.lock().take(1)?.get();
                let at = |position| self.slot_log_position(namespace_id, position);
                match &change {
                    LogChange::Append(append) => {
                        let page = record::encode_slot_page(append);
                        spill.pages.push((at(position), page));
                        spill.trims.extend(append.trim.map(at));
                    }
                    LogChange::Clear => spill.trims.push(at(position)),
                }
                commit.change = Some((position, change));
            }
            if commit.change.is_some() || !commit.writes.is_empty() {
                commits.push(commit);
            }
        }
        Ok(commits)
    }

    /// Updates an index after its batch is stored, and reports the changes to matching.
    pub(crate) fn commit_slots(&self, commit: SlotCommit) {
        let mut indexes = self.0.slot_indexes.lock();
        let Some(followed) = indexes.by_namespace.get_mut(&commit.namespace_id) else {
            return;
        };
        let is_cleared = matches!(commit.change, Some((_, LogChange::Clear)));
        let events = followed.index.commit(commit.writes, commit.change);
        if is_cleared && followed.index.follows(&Default::default()) {
            indexes.by_namespace.remove(&commit.namespace_id);
        }
        self.0.host.slot_sessions.report(self.id(), events);
    }

    pub(crate) fn slot_log_position(&self, id: &NamespaceId, position: i64) -> SpillPosition {
        SpillPosition {
            shard: self.id(),
            queue: record::slot_log_name(id),
            position,
        }
    }
}
