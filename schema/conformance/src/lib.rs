//! The conformance suite: a backend is whatever passes these cases. Each takes an empty store and panics where
//! the store breaks the contract of a trait. They run on every backend; what only one backend can show (a
//! connection that breaks, a transaction held open) is tested beside that backend.
//!
//! Tests of the layers above a store inject its failures with [`faults`].

use std::{future::Future, sync::Arc};

use bytes::Bytes;
use futures::{FutureExt, future::BoxFuture};
use proto_ids::{RangeId, RunKey, ShardId, TaskId, Timestamp};

use schema_store::{
    Atomicity, Capabilities, Store,
    execution::{
        CommitBatch, CurrentExpected, CurrentRecord, CurrentWrite, Expected, Fence, OutboxRow,
        RowWrite, RunUpdate,
    },
    memory::MemoryStore,
    visibility::VisibilityStore,
};

mod attributes;
mod audit;
mod batch;
mod cluster;
pub mod faults;
mod fence;
mod filters;
mod guard;
mod history;
mod namespace;
mod queue;
mod record;
mod rollback;
mod sizes;
mod spill;
mod task_queue;
mod tasks;
mod test_store;
mod visibility;

pub use test_store::memory_store;

/// One case.
pub struct Case {
    /// Its name.
    pub name: &'static str,
    /// The part of the contract that it tests.
    pub area: Area,
    /// What a store that passes it has to be able to do.
    pub needs: Needs,
    run: fn(Store) -> BoxFuture<'static, ()>,
}

/// A part of the contract that a backend can implement on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Area {
    /// `ShardStore`, `ExecutionStore` and `HistoryStore`, which share transactions.
    Runs,
    /// `TaskQueueStore`.
    TaskQueues,
    /// `NamespaceStore` and `QueueStore`, which share transactions.
    Namespaces,
    /// `ClusterStore`.
    Clusters,
    /// `RecordStore`.
    Records,
    /// `AuditStore`.
    Audit,
    /// `VisibilityStore`.
    Visibility,
    /// Detection of a database that went back in time. Only a backend that cannot do so while it is
    /// open may omit this.
    Rollback,
}

/// The capability that a case belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// None: every store passes it.
    Nothing,
    /// One transaction spans the database.
    WholeDatabase,
    /// What is trimmed is gone.
    RangeDelete,
}

impl Needs {
    fn are_met_by(self, capabilities: &Capabilities) -> bool {
        match self {
            Self::Nothing => true,
            Self::WholeDatabase => capabilities.atomicity == Atomicity::Database,
            Self::RangeDelete => capabilities.range_delete,
        }
    }
}

macro_rules! cases {
    ($($needs:ident: $($module:ident :: $case:ident),* ;)*) => {
        /// All cases.
        pub const CASES: &[Case] = &[$($(Case {
            name: concat!(stringify!($module), "::", stringify!($case)),
            area: $module::AREA,
            needs: Needs::$needs,
            run: |store| Box::pin($module::$case(store)),
        }),*),*];
    };
}

cases! {
    WholeDatabase:
    fence::one_lost_shard_stops_the_batch,
    batch::shards_are_committed_together;

    RangeDelete:
    tasks::what_is_trimmed_is_gone;

    Nothing:
    fence::ranges_rise,
    fence::an_old_owner_never_commits,
    fence::an_acquisition_splits_the_writers,
    guard::run_versions,
    guard::current_pointers,
    guard::current_pointers_within_a_batch,
    guard::lookups_at_once_get_their_own,
    guard::conflicts_are_named_and_nothing_is_written,
    guard::one_of_many_wins,
    batch::everything_is_written_and_read,
    batch::items_change_one_by_one_or_all,
    batch::parts_are_kept,
    batch::bad_batches_are_refused,
    batch::outcomes_can_be_asked,
    tasks::outbox_and_timers_are_read_and_trimmed,
    tasks::rows_that_come_after_a_trim_stay,
    spill::pages_are_listed_read_and_trimmed,
    spill::an_old_owner_changes_no_page,
    batch::runs_are_listed_once_each,
    batch::runs_are_listed_by_namespace,
    batch::odd_texts_and_bytes_come_back,
    batch::runs_at_once_get_their_own,
    sizes::the_largest_state_is_one_commit,
    sizes::history_does_not_count_toward_the_size_of_a_commit,
    history::branches_share_nodes,
    history::pages_go_both_ways,
    history::ranges_at_once_get_their_own,
    history::deleting_keeps_what_others_read,
    history::concurrent_deletions_remove_only_their_branches,
    history::what_failed_is_replaced,
    task_queue::backlog,
    task_queue::a_task_can_precede_deleted_ones,
    task_queue::ranges_fence,
    task_queue::many_are_acquired_at_once,
    namespace::counter_orders_writes,
    namespace::names_and_ids_are_unique,
    cluster::rows_are_compared_and_set,
    cluster::members_expire,
    cluster::skipped_ids_are_not_used,
    queue::messages,
    queue::acknowledgements,
    record::writes_are_conditional,
    record::one_concurrent_writer_wins,
    record::lists_follow_byte_order,
    record::sizes_are_limited,
    rollback::a_commit_needs_the_batch_that_it_follows,
    rollback::the_timeline_is_reported_and_stable,
    audit::lines_follow_one_another,
    audit::the_newest_line_is_never_trimmed,
    visibility::newer_versions_win,
    visibility::removals_have_versions,
    visibility::pages_follow_the_order,
    visibility::every_operator,
    visibility::starts_are_found_however_long_runs_took,
    visibility::prefixes_are_found_however_many_have_them,
    attributes::search_attributes,
    attributes::custom_attributes,
    attributes::divisions,
    filters::text_terms_match_as_phrases,
    filters::datetimes_span_the_years_1_to_9999,
    filters::integers_compare_with_fractions,
    filters::doubles_are_found_by_their_text,
    filters::filters_at_the_size_limits_are_answered,
    visibility::begins_incomplete,
    visibility::a_cleared_store_forgets_rows_versions_and_marks,
    visibility::counts;
}

/// Runs all cases that apply to the store's capabilities, each on a fresh store.
pub async fn run<Fut: Future<Output = Store>>(fresh: impl FnMut() -> Fut) {
    run_areas(|_| true, fresh).await;
}

/// Runs the cases of a backend that stores only visibility. Writes must be visible on return.
pub async fn run_visibility<Fut>(mut fresh: impl FnMut() -> Fut)
where
    Fut: Future<Output = Arc<dyn VisibilityStore>>,
{
    let complete = |visibility| Store {
        visibility,
        ..MemoryStore::new().store()
    };
    run_areas(|area| area == Area::Visibility, || fresh().map(complete)).await;
}

/// Like [`run`], for the selected areas only.
pub async fn run_areas<F, Fut>(is_selected: impl Fn(Area) -> bool, mut fresh: F)
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Store>,
{
    for case in CASES.iter().filter(|case| is_selected(case.area)) {
        tracing::info!(case = case.name, "conformance");
        let store = fresh().await;
        if !case.needs.are_met_by(&store.execution.capabilities()) {
            continue;
        }
        let outcome =
            FutureExt::catch_unwind(std::panic::AssertUnwindSafe((case.run)(store))).await;
        assert!(outcome.is_ok(), "conformance case {} failed", case.name);
    }
}

const SHARD: ShardId = ShardId::new(1);

fn blob(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

fn key(workflow: &str, run: &str) -> RunKey {
    RunKey::new("ns", workflow, run)
}

fn at(millis: i64) -> Timestamp {
    Timestamp::from_millis(millis)
}

/// Takes the shard and returns the fence.
async fn acquire(store: &Store, shard: ShardId) -> Fence {
    let record = store
        .shard
        .shard_acquire(shard, "me", at(1))
        .await
        .expect("acquire");
    Fence {
        shard,
        range: record.range,
    }
}

/// An update that touches nothing yet.
fn update(shard: ShardId, key: RunKey) -> RunUpdate {
    RunUpdate {
        shard,
        key,
        expected: Expected::Any,
        row: RowWrite::Keep,
        items: Vec::new(),
        items_replaced: false,
        current: None,
        branches: Vec::new(),
        history: Vec::new(),
        outbox: Vec::new(),
        timers: Vec::new(),
    }
}

/// A new run with version 1.
fn creation(key: RunKey) -> RunUpdate {
    RunUpdate {
        expected: Expected::Absent,
        row: put(1),
        ..update(SHARD, key)
    }
}

fn put(version: i64) -> RowWrite {
    RowWrite::Put {
        version,
        hot: blob(&format!("hot {version}")),
        start: Some(blob("start")),
    }
}

fn current(expected: CurrentExpected, run: &str) -> Option<CurrentWrite> {
    Some(CurrentWrite {
        expected,
        record: Some(CurrentRecord {
            run_id: run.into(),
            request_id: format!("request of {run}"),
            status: 1,
            last_write_version: 7,
            start_time: at(5),
            first_run_id: "first".into(),
        }),
    })
}

fn outbox(first: i64, last: i64) -> OutboxRow {
    OutboxRow {
        first_task_id: TaskId::new(first),
        last_task_id: TaskId::new(last),
        data: blob(&format!("tasks {first} to {last}")),
    }
}

fn batch(fence: Fence, seq: i64, updates: Vec<RunUpdate>) -> CommitBatch {
    CommitBatch {
        lane: "lane".to_owned(),
        seq,
        follows: None,
        fences: vec![fence],
        updates,
        ..CommitBatch::default()
    }
}

fn old(fence: Fence) -> Fence {
    Fence {
        range: RangeId::new(fence.range.get() - 1),
        ..fence
    }
}
