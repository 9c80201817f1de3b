//! A store that tells an observer how every call ended and how long it took, and lets it decide how a call ends: that is
//! how a store fails on purpose. It adds nothing else: what a call means is said by the traits.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use async_trait::async_trait;
use bytes::Bytes;
use futures_core::future::BoxFuture;
use proto_ids::{
    ClusterName, NamespaceId, NamespaceName, RangeId, RunId, RunKey, ShardId, TaskId, Timestamp,
    WorkflowId,
};

use crate::{
    Capabilities, Store,
    audit::*,
    cluster::*,
    error::{CommitError, StoreError},
    execution::*,
    history::*,
    namespace::*,
    queue::*,
    record::*,
    shard::*,
    spill::*,
    task_queue::{self, *},
    visibility::{self, *},
};

/// Which part of the store was called.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Everything but visibility.
    Main,
    /// Visibility.
    Visibility,
}

/// How a call ended, if not well.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The kind of error, one of a closed list.
    pub kind: &'static str,
    /// Whether the store is to blame, and not what it was asked.
    pub is_the_stores: bool,
}

/// How a call ends, as an observer decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// As it does by itself.
    Done,
    /// The store is unavailable, and nothing is done.
    Refused,
    /// The write is done, and its outcome unknown to the caller.
    DoneUntold,
    /// The write is not done, and its outcome unknown to the caller.
    UndoneUntold,
}

/// Is notified of every call. It must not block.
pub trait Observer: Send + Sync + 'static {
    /// A call begins, and waits for what is returned. `None`, which most observers return, lets it go on at once.
    fn before(&self, _part: Part, _operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        None
    }

    /// A call ended. The operation is named as Temporal names it, where Temporal has one.
    fn called(&self, part: Part, operation: &'static str, took: Duration, failure: Option<Failure>);
}

/// The same store, observed.
pub fn observed(store: Store, observer: Arc<dyn Observer>) -> Store {
    macro_rules! wrap {
        ($($field:ident),*) => {
            Store { $($field: Arc::new(Observed { inner: store.$field, observer: observer.clone() }),)* }
        };
    }
    wrap!(
        execution, history, shard, task_queue, namespace, cluster, queue, record, audit, visibility
    )
}

struct Observed<T: ?Sized> {
    inner: Arc<T>,
    observer: Arc<dyn Observer>,
}

trait Failed {
    fn failure(&self) -> Failure;

    /// The error of a call that an observer ended.
    fn ended(is_known: bool) -> Self;
}

/// The text of errors that an observer asked for.
const ON_PURPOSE: &str = "it fails on purpose";

impl Failed for StoreError {
    fn ended(is_known: bool) -> Self {
        match is_known {
            true => Self::Unavailable(ON_PURPOSE.to_owned()),
            false => Self::Unknown(ON_PURPOSE.to_owned()),
        }
    }

    fn failure(&self) -> Failure {
        let (kind, is_the_stores) = match self {
            Self::Unavailable(_) => ("Unavailable", true),
            Self::Unknown(_) => ("Unknown", true),
            Self::Corrupt(_) => ("DataLoss", true),
            Self::Conflict(_) => ("ConditionFailed", false),
            Self::NotFound(_) => ("NotFound", false),
            Self::Fenced(_) => ("ShardOwnershipLost", false),
            Self::Invalid(_) => ("InvalidArgument", false),
        };
        Failure {
            kind,
            is_the_stores,
        }
    }
}

impl Failed for CommitError {
    fn ended(is_known: bool) -> Self {
        match is_known {
            true => Self::Unavailable(ON_PURPOSE.to_owned()),
            false => Self::Unknown(ON_PURPOSE.to_owned()),
        }
    }

    fn failure(&self) -> Failure {
        let (kind, is_the_stores) = match self {
            Self::Fenced(_) => ("ShardOwnershipLost", false),
            Self::Conflict(_) => ("ConditionFailed", false),
            Self::Unavailable(_) => ("Unavailable", true),
            Self::Unknown(_) => ("Unknown", true),
            Self::RolledBack => ("DataLoss", true),
            Self::Full(_) => ("ResourceExhausted", true),
            Self::Refused(_) => ("InvalidArgument", false),
        };
        Failure {
            kind,
            is_the_stores,
        }
    }
}

impl<T: ?Sized> Observed<T> {
    #[expect(
        clippy::disallowed_methods,
        reason = "how long a call takes is for metrics alone"
    )]
    async fn call<A, E: Failed>(
        &self,
        part: Part,
        operation: &'static str,
        call: impl Future<Output = Result<A, E>>,
    ) -> Result<A, E> {
        let began = Instant::now();
        let fate = match self.observer.before(part, operation) {
            Some(fate) => fate.await,
            None => Fate::Done,
        };
        let result = match fate {
            Fate::Done => call.await,
            Fate::Refused => Err(E::ended(true)),
            Fate::DoneUntold => call.await.and(Err(E::ended(false))),
            Fate::UndoneUntold => Err(E::ended(false)),
        };
        let failure = result.as_ref().err().map(Failed::failure);
        self.observer
            .called(part, operation, began.elapsed(), failure);
        result
    }
}

/// Each line: method, arguments, answer, and the operation's name.
macro_rules! observe {
    ($trait:ident, $part:ident, {
        $($method:ident($($argument:ident: $type:ty),*) -> $answer:ty, $error:ty, $operation:literal;)*
    } $($unobserved:item)*) => {
        #[async_trait]
        impl $trait for Observed<dyn $trait> {
            $($unobserved)*

            $(async fn $method(&self, $($argument: $type),*) -> Result<$answer, $error> {
                self.call(Part::$part, $operation, self.inner.$method($($argument),*)).await
            })*
        }
    };
}

observe!(ExecutionStore, Main, {
    commit(batch: CommitBatch) -> (), CommitError, "UpdateWorkflowExecution";
    commit_happened(shard: ShardId, lane: &str, seq: i64) -> bool, StoreError, "GetCommit";
    run_load(shard: ShardId, key: &RunKey) -> Option<RunRecord>, StoreError, "GetWorkflowExecution";
    current_load(shard: ShardId, namespace_id: &NamespaceId, workflow_id: &WorkflowId) -> Option<CurrentRecord>,
        StoreError, "GetCurrentExecution";
    outbox_read(shard: ShardId, after: TaskId, limit: usize) -> Vec<OutboxRow>, StoreError, "GetTransferTasks";
    timer_read(shard: ShardId, after: (Timestamp, TaskId), until: Timestamp, limit: usize) -> Vec<TimerRow>,
        StoreError, "GetTimerTasks";
    spill_list(shard: ShardId) -> Vec<SpillExtent>, StoreError, "ListSpillQueues";
    spill_read(after: &SpillPosition, until: i64, limit: usize) -> Vec<(i64, Bytes)>, StoreError, "GetSpilledTasks";
    run_list(shard: ShardId, after: Option<RunKey>, limit: usize) -> Vec<RunKey>, StoreError,
        "ListConcreteExecutions";
    run_list_in_namespace(shard: ShardId, namespace_id: &NamespaceId, after: Option<RunKey>, limit: usize)
        -> Vec<RunKey>, StoreError, "ListConcreteExecutions";
}
fn capabilities(&self) -> Capabilities {
    self.inner.capabilities()
});

observe!(HistoryStore, Main, {
    history_read(range: HistoryRange) -> Vec<HistoryNode>, StoreError, "ReadHistoryBranch";
    history_branches(shard: ShardId, tree_id: &str) -> Vec<BranchRecord>, StoreError, "GetHistoryTree";
    history_delete(branch: &BranchRecord) -> (), StoreError, "DeleteHistoryBranch";
    history_sweep(limit: usize) -> SweptPage, StoreError, "GetAllHistoryTreeBranches";
});

observe!(ShardStore, Main, {
    shard_acquire(shard: ShardId, owner: &str, now: Timestamp) -> ShardRecord, StoreError, "UpdateShard";
    shard_get(shard: ShardId) -> Option<ShardRecord>, StoreError, "GetOrCreateShard";
    shard_ranges(shards: &BTreeSet<ShardId>) -> BTreeMap<ShardId, RangeId>, StoreError, "GetOrCreateShard";
});

observe!(TaskQueueStore, Main, {
    task_queue_acquire(keys: &BTreeSet<TaskQueueKey>) -> Acquired, StoreError, "GetTaskQueue";
    task_queue_append(appends: Vec<BacklogAppend>) -> (), StoreError, "CreateTasks";
    task_queue_read(key: &TaskQueueKey, from: task_queue::Position, limit: usize) -> Vec<BacklogTask>, StoreError, "GetTasks";
    task_queue_range(key: &TaskQueueKey) -> Option<RangeId>, StoreError, "GetTaskQueue";
    task_queue_delete(key: &TaskQueueKey, range: RangeId, positions: &BTreeSet<task_queue::Position>) -> (), StoreError, "UpdateTaskQueue";
    task_queue_delete_all(namespace_id: &NamespaceId) -> (), StoreError, "DeleteTaskQueue";
});

observe!(NamespaceStore, Main, {
    namespace_version() -> i64, StoreError, "GetMetadata";
    namespace_create(record: NamespaceRecord, version: i64, message: Option<QueueMessage>) -> (), StoreError,
        "CreateNamespace";
    namespace_update(record: NamespaceRecord, version: i64, message: Option<QueueMessage>) -> (), StoreError,
        "UpdateNamespace";
    namespace_get(id: &NamespaceId) -> Option<NamespaceRecord>, StoreError, "GetNamespace";
    namespace_get_by_name(name: &NamespaceName) -> Option<NamespaceRecord>, StoreError, "GetNamespace";
    namespace_list(after: Option<NamespaceName>, limit: usize) -> Vec<NamespaceRecord>, StoreError,
        "ListNamespaces";
    namespace_changes(since: i64) -> NamespaceChanges, StoreError, "ListNamespaces";
    namespace_delete(id: &NamespaceId) -> (), StoreError, "DeleteNamespace";
});

observe!(ClusterStore, Main, {
    cluster_list() -> Vec<ClusterRecord>, StoreError, "ListClusterMetadata";
    cluster_put(record: ClusterRecord) -> (), StoreError, "SaveClusterMetadata";
    cluster_delete(name: &ClusterName) -> (), StoreError, "DeleteClusterMetadata";
    member_put(record: MemberRecord) -> (), StoreError, "UpsertClusterMembership";
    member_list(since: Timestamp) -> Vec<MemberRecord>, StoreError, "GetClusterMembers";
    member_delete(id: &str) -> (), StoreError, "PruneClusterMembership";
    cluster_check_health() -> (), StoreError, "GetStoreHealth";
    cluster_timeline() -> Option<String>, StoreError, "GetClusterMetadata";
    cluster_skip_ids(queue: &str, count: i64) -> (), StoreError, "SaveClusterMetadata";
    cluster_restored() -> bool, StoreError, "GetClusterMetadata";
    cluster_restored_settle() -> (), StoreError, "SaveClusterMetadata";
});

observe!(QueueStore, Main, {
    queue_enqueue(queue: &str, data: Bytes) -> i64, StoreError, "EnqueueMessage";
    queue_read(queue: &str, after: i64, limit: usize) -> Vec<Message>, StoreError, "ReadQueueMessages";
    queue_delete(queue: &str, first: i64, last: i64) -> i64, StoreError, "RangeDeleteMessages";
    queue_last_id(queue: &str) -> i64, StoreError, "GetQueueLastMessage";
    queue_list(prefix: &str) -> Vec<QueueInfo>, StoreError, "ListQueues";
    queue_list_except(prefixes: &[&str]) -> Vec<QueueInfo>, StoreError, "ListQueues";
    queue_ack_get(queue: &str, consumer: &str) -> Option<i64>, StoreError, "GetAckLevels";
    queue_ack_set(queue: &str, consumer: &str, id: i64) -> (), StoreError, "UpdateAckLevel";
});

observe!(RecordStore, Main, {
    record_get(collection: &str, key: &str) -> Option<Bytes>, StoreError, "GetRecord";
    record_set(collection: &str, key: &str, expected: Option<&[u8]>, value: Bytes) -> (), StoreError, "SetRecord";
    record_list(collection: &str, prefix: &str, after: Option<&str>, limit: usize) -> Vec<Record>, StoreError,
        "ListRecords";
    record_delete(collection: &str, key: &str, expected: &[u8]) -> (), StoreError, "DeleteRecord";
});

observe!(AuditStore, Main, {
    audit_append(record: AuditRecord) -> (), StoreError, "AppendAuditEntry";
    audit_last() -> Option<AuditRecord>, StoreError, "GetAuditEntry";
    audit_read(after: i64, limit: usize) -> Vec<AuditRecord>, StoreError, "ListAuditEntries";
    audit_trim(through: i64) -> (), StoreError, "TrimAuditEntries";
});

observe!(VisibilityStore, Visibility, {
    visibility_write(writes: Vec<VisibilityWrite>) -> (), StoreError, "UpsertWorkflowExecution";
    visibility_list(namespace_id: &NamespaceId, query: &visibility::query::Query, page_size: usize, after: Option<Bytes>)
        -> VisibilityPage, StoreError, "ListWorkflowExecutions";
    visibility_count(namespace_id: &NamespaceId, query: &visibility::query::Query) -> VisibilityCount, StoreError,
        "CountWorkflowExecutions";
    visibility_get(namespace_id: &NamespaceId, run_id: &RunId) -> Option<VisibilityRecord>, StoreError,
        "GetWorkflowExecution";
    visibility_is_complete(shard: ShardId) -> bool, StoreError, "GetVisibilityCompleteness";
    visibility_set_complete(shard: ShardId) -> (), StoreError, "SetVisibilityCompleteness";
}
    async fn visibility_await_refill(&self, shard: ShardId) -> Result<(), StoreError> {
        self.inner.visibility_await_refill(shard).await
    }

    async fn visibility_refresh(&self) -> Result<(), StoreError> {
        self.inner.visibility_refresh().await
    }

    async fn visibility_clear(&self) -> Result<(), StoreError> {
        self.inner.visibility_clear().await
    }

    async fn visibility_note_lost_runs(&self) -> Result<(), StoreError> {
        self.inner.visibility_note_lost_runs().await
    }
);

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;
    use crate::memory::MemoryStore;

    #[derive(Default)]
    struct Notes(Mutex<Vec<(&'static str, Option<&'static str>)>>);

    impl Observer for Notes {
        fn called(&self, _: Part, operation: &'static str, _: Duration, failure: Option<Failure>) {
            self.0.lock().push((operation, failure.map(|f| f.kind)));
        }
    }

    #[tokio::test]
    async fn every_call_is_told_with_its_end() {
        let notes = Arc::new(Notes::default());
        let store = observed(MemoryStore::new().store(), notes.clone());
        store.queue.queue_last_id("q").await.expect("read");
        let missing = store.namespace.namespace_delete(&"nobody".into()).await;
        let expected = missing.err().map(|e| e.failure().kind);
        assert_eq!(
            *notes.0.lock(),
            [("GetQueueLastMessage", None), ("DeleteNamespace", expected)]
        );
    }

    #[test]
    fn what_was_asked_is_told_apart_from_what_the_store_did() {
        assert!(
            StoreError::Unavailable(String::new())
                .failure()
                .is_the_stores
        );
        assert!(!StoreError::Conflict(String::new()).failure().is_the_stores);
        assert!(!CommitError::Fenced(Vec::new()).failure().is_the_stores);
    }
}
