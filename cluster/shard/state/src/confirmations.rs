//! Which writes of a shard the standbys of synchronous namespaces have confirmed.
//!
//! Nothing here is stored. A new owner assumes that every workflow was written last, so it reveals
//! nothing until the standby has confirmed the end of the queue.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use proto_ids::{FailoverVersion, NamespaceId, ShardId, TaskId, WorkflowId};

/// Workflows share this many slots, which bounds the memory. A prime, so that the workflows of one
/// shard use all of them.
const SLOTS: i32 = 1_021;

/// What one reader of the replication queue has durably applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Confirmation {
    /// The namespaces that it confirms, with its failover version of each.
    pub versions: Arc<BTreeMap<NamespaceId, FailoverVersion>>,
    /// It has received every task below.
    pub received_below: TaskId,
    /// The first task of a namespace that it has received but not applied.
    pub unapplied: BTreeMap<NamespaceId, TaskId>,
}

/// A confirmation that a caller needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Awaited {
    /// See [`crate::reader_name`].
    pub reader: String,
    /// The namespace.
    pub namespace_id: NamespaceId,
    /// The failover version under which this cluster is active.
    pub version: FailoverVersion,
    /// The namespace's tasks up to and including this one must be applied.
    pub task: TaskId,
}

/// The confirmations of one shard.
#[derive(Debug, Default)]
pub struct Confirmations {
    /// For each slot, an upper bound on the replication tasks of its workflows. Empty until the
    /// first call of [`Self::last_task`].
    last_tasks: Vec<TaskId>,
    /// The latest confirmation of each reader, and when it arrived.
    readers: BTreeMap<String, (Confirmation, Instant)>,
    /// The confirmations that did not arrive in time, and have not arrived since.
    overdue: BTreeMap<NamespaceId, Awaited>,
}

impl Confirmation {
    fn covers(&self, awaited: &Awaited) -> bool {
        let id = &awaited.namespace_id;
        self.versions.get(id) == Some(&awaited.version)
            && awaited.task < self.received_below
            && (self.unapplied.get(id)).is_none_or(|first| awaited.task < *first)
    }
}

impl Confirmations {
    /// Records a committed replication task.
    pub fn note_task(&mut self, namespace_id: &NamespaceId, workflow_id: &WorkflowId, id: TaskId) {
        if !self.last_tasks.is_empty() {
            let last = &mut self.last_tasks[slot(namespace_id, workflow_id)];
            *last = id.max(*last);
        }
    }

    /// Returns an upper bound on the workflow's replication tasks. `end` is the end of the queue.
    pub fn last_task(
        &mut self,
        namespace_id: &NamespaceId,
        workflow_id: &WorkflowId,
        end: TaskId,
    ) -> TaskId {
        if self.last_tasks.is_empty() {
            self.last_tasks = vec![TaskId::new(end.get() - 1); SLOTS as usize];
        }
        self.last_tasks[slot(namespace_id, workflow_id)]
    }

    /// Replaces a reader's confirmation. Returns the namespaces that are no longer stalled.
    pub fn confirm(
        &mut self,
        reader: &str,
        confirmation: Confirmation,
        now: Instant,
    ) -> Vec<NamespaceId> {
        let has_arrived = |_: &NamespaceId, awaited: &mut Awaited| {
            awaited.reader == reader && confirmation.covers(awaited)
        };
        let resumed = Vec::from_iter(self.overdue.extract_if(.., has_arrived).map(|(id, _)| id));
        self.readers.insert(reader.to_owned(), (confirmation, now));
        resumed
    }

    /// Whether the confirmation has arrived.
    pub fn has(&self, awaited: &Awaited) -> bool {
        (self.readers.get(&awaited.reader)).is_some_and(|(found, _)| found.covers(awaited))
    }

    /// Returns when the reader's latest confirmation arrived.
    pub fn last_arrival(&self, reader: &str) -> Option<Instant> {
        self.readers.get(reader).map(|(_, arrived)| *arrived)
    }

    /// Stalls the namespace until this overdue confirmation arrives.
    pub fn stall(&mut self, awaited: Awaited) {
        if !self.has(&awaited) {
            self.overdue.insert(awaited.namespace_id.clone(), awaited);
        }
    }

    /// Returns the namespaces that are or were stalled.
    pub fn overdue(&self) -> impl Iterator<Item = &NamespaceId> {
        self.overdue.keys()
    }

    /// Whether a confirmation of `standby` for this version of the namespace is overdue.
    pub fn is_stalled(&self, id: &NamespaceId, version: FailoverVersion, standby: &str) -> bool {
        self.overdue.get(id).is_some_and(|awaited| {
            let cluster = awaited.reader.rsplit_once('/').map(|(cluster, _)| cluster);
            awaited.version == version && cluster == Some(standby)
        })
    }
}

fn slot(namespace_id: &NamespaceId, workflow_id: &WorkflowId) -> usize {
    (ShardId::for_workflow(namespace_id, workflow_id, SLOTS).get() - 1) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[expect(clippy::disallowed_methods, reason = "any instant will do")]
    fn now() -> Instant {
        Instant::now()
    }

    fn awaited(namespace: &str, version: i64, task: i64) -> Awaited {
        Awaited {
            reader: "east/1".to_owned(),
            namespace_id: namespace.into(),
            version: version.into(),
            task: task.into(),
        }
    }

    /// Namespace `a` has an unapplied task 5.
    fn confirmation(received_below: i64) -> Confirmation {
        Confirmation {
            versions: Arc::new([("a".into(), 1.into()), ("b".into(), 1.into())].into()),
            received_below: received_below.into(),
            unapplied: [("a".into(), 5.into())].into(),
        }
    }

    #[test]
    fn a_confirmation_covers_one_version_up_to_the_first_gap_of_each_namespace() {
        let mut all = Confirmations::default();
        all.confirm("east/1", confirmation(9), now());
        all.confirm("north/1", confirmation(99), now());
        for (namespace, version, task, expected) in [
            ("a", 1, 4, true),
            ("a", 1, 5, false),
            ("b", 1, 8, true),
            ("b", 1, 9, false),
            ("b", 11, 1, false),
            ("c", 1, 1, false),
        ] {
            let awaited = awaited(namespace, version, task);
            assert_eq!(all.has(&awaited), expected, "{awaited:?}");
        }
    }

    #[test]
    fn a_workflow_of_an_earlier_owner_waits_for_the_end_of_the_queue() {
        let (mut all, namespace) = (Confirmations::default(), "a".into());
        all.note_task(&namespace, &"old".into(), 3.into());
        assert_eq!(all.last_task(&namespace, &"old".into(), 8.into()), 7.into());
        all.note_task(&namespace, &"new".into(), 9.into());
        assert_eq!(
            all.last_task(&namespace, &"new".into(), 12.into()),
            9.into()
        );
        assert_eq!(
            all.last_task(&namespace, &"old".into(), 12.into()),
            7.into()
        );
    }

    #[test]
    fn a_stall_ends_with_its_confirmation_or_with_another_standby() {
        let (mut all, id) = (Confirmations::default(), NamespaceId::new("b"));
        all.stall(awaited("b", 1, 9));
        assert_eq!(all.confirm("east/1", confirmation(9), now()), []);
        assert!(all.is_stalled(&id, 1.into(), "east"));
        assert!(!all.is_stalled(&id, 1.into(), "north") && !all.is_stalled(&id, 11.into(), "east"));
        assert_eq!(
            all.confirm("east/1", confirmation(10), now()),
            std::slice::from_ref(&id)
        );
        assert!(!all.is_stalled(&id, 1.into(), "east"));
    }
}
