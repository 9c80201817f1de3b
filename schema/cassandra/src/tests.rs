//! Tests against a running node. `scenarios/cassandra/run.py store` starts one and runs them.

mod sweep;

use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use proto_ids::{RunKey, ShardId, TaskId, Timestamp};
use schema_conformance::Area;
use schema_store::{
    CommitError, StoreError,
    execution::{
        BranchRecord, CommitBatch, ExecutionStore, Expected, Fence, HistoryNode, OutboxRow,
        RowWrite, RunUpdate, ShardProgress,
    },
    history::{Direction, HistoryRange, HistoryStore},
    record::RecordStore,
    shard::ShardStore,
};

use crate::{Cassandra, Keyspace, Options, encoding::Tuple, history::HistoryWrite};

const SHARD: ShardId = ShardId::new(1);
const TABLES: [&str; 5] = ["shard", "history", "task_queue", "queue", "directory"];
/// The node's `tombstone_failure_threshold`, which `run.py` lowers to keep these tests short.
const TOMBSTONES_MAX: usize = 2_000;

fn options() -> Options {
    let address = std::env::var("CASSANDRA_ADDRESS").expect("CASSANDRA_ADDRESS is host:port");
    Options::new(&address, "store_tests")
}

/// Creating tables is slow, so all tests share one keyspace and must run one at a time.
async fn empty_store() -> Cassandra {
    let keyspace = Keyspace::connect(options()).await.expect("connect");
    keyspace.upgrade().await.expect("upgrade");
    let store = Cassandra::open(options(), "replication").await;
    let store = store.expect("open");
    let truncate =
        |name| (store.shards.session).execute(format!("TRUNCATE store_tests.{name}_rows"));
    try_join_all(TABLES.map(truncate)).await.expect("truncate");
    store
}

async fn acquire(store: &Cassandra) -> Fence {
    let record = store.shard_acquire(SHARD, "me", Timestamp::ZERO).await;
    let (shard, range) = (SHARD, record.expect("acquire").range);
    Fence { shard, range }
}

fn update(run: usize, row: RowWrite) -> RunUpdate {
    RunUpdate {
        shard: SHARD,
        key: RunKey::new("ns", format!("w{run:06}"), "r"),
        expected: Expected::Any,
        row,
        items: Vec::new(),
        items_replaced: false,
        current: None,
        branches: Vec::new(),
        history: Vec::new(),
        outbox: Vec::new(),
        timers: Vec::new(),
    }
}

fn put(bytes: usize) -> RowWrite {
    RowWrite::Put {
        version: 1,
        hot: vec![7; bytes].into(),
        start: None,
    }
}

fn batch(fence: Fence, seq: i64, updates: Vec<RunUpdate>) -> CommitBatch {
    CommitBatch {
        lane: "lane".to_owned(),
        seq,
        fences: vec![fence],
        updates,
        ..Default::default()
    }
}

/// A batch with a node between each pair of event ids. The data names the write.
fn events(fence: Fence, seq: i64, bounds: &[i64]) -> CommitBatch {
    let node = |pair: &[i64]| HistoryNode {
        tree_id: "tree".to_owned(),
        branch_id: "branch".to_owned(),
        node_id: pair[0],
        next_node_id: pair[1],
        data: format!("{seq}:{}", pair[0]).into(),
    };
    let mut update = update(0, put(1));
    update.history = bounds.windows(2).map(node).collect();
    batch(fence, seq, vec![update])
}

async fn read(
    store: &Cassandra,
    (from, until): (i64, i64),
    limit: usize,
    direction: Direction,
) -> Vec<Bytes> {
    let branch = BranchRecord {
        shard: SHARD,
        tree_id: "tree".to_owned(),
        branch_id: "branch".to_owned(),
        ancestors: Vec::new(),
    };
    let range = HistoryRange {
        shard: SHARD,
        branch,
        from,
        until,
        limit,
        direction,
    };
    let nodes = store.history_read(range).await.expect("read");
    nodes.into_iter().map(|node| node.data).collect()
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn conforms() {
    let fresh = async || empty_store().await.into_store();
    schema_conformance::run_areas(|area| area != Area::Visibility, fresh).await;
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn nodes_of_interrupted_commits_are_never_read() {
    let store = empty_store().await;
    let (old, new) = (acquire(&store).await, acquire(&store).await);
    for (fence, seq, bounds) in [
        (new, 2, &[3, 4, 5, 6, 8, 10][..]),
        (new, 4, &[7, 8, 12]),
        (old, 90, &[9, 10, 11, 13]),
    ] {
        let interrupted = HistoryWrite::of(&events(fence, seq, bounds), fence);
        interrupted.apply(&store).await.expect("write");
    }
    for (seq, bounds) in [(1, &[1, 3][..]), (3, &[3, 7]), (5, &[7, 9, 12, 14])] {
        let committed = store.commit(events(new, seq, bounds)).await;
        committed.expect("commit");
    }
    let valid = [(1, 1, 3), (3, 3, 7), (5, 7, 9), (5, 9, 12), (5, 12, 14)];
    for (from, until) in (1..14).flat_map(|from| [(from, from + 1), (from, 14)]) {
        let overlapping = valid.iter().filter(|(_, a, b)| *a < until && from < *b);
        let mut expected: Vec<_> = overlapping
            .map(|(seq, a, _)| format!("{seq}:{a}"))
            .collect();
        for direction in [Direction::Forward, Direction::Reverse] {
            for limit in [1, 2, 9] {
                let found = read(&store, (from, until), limit, direction).await;
                let expected = &expected[..limit.min(expected.len())];
                assert_eq!(found, expected, "{from}..{until} {direction:?} {limit}");
            }
            expected.reverse();
        }
    }
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn a_rejected_commit_leaves_no_history() {
    let store = empty_store().await;
    let (old, _) = (acquire(&store).await, acquire(&store).await);
    let outcome = store.commit(events(old, 1, &[1, 3])).await;
    assert!(
        matches!(outcome, Err(CommitError::Fenced(_))),
        "{outcome:?}"
    );
    assert!(read(&store, (1, 9), 9, Direction::Forward).await.is_empty());
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn a_batch_above_the_size_limit_is_refused() {
    let store = empty_store().await;
    let fence = acquire(&store).await;
    let commit = |bytes| store.commit(batch(fence, 1, vec![update(0, put(bytes))]));
    let outcome = commit(15 << 20).await;
    assert!(
        matches!(outcome, Err(CommitError::Refused(_))),
        "{outcome:?}"
    );
    commit((15 << 20) - 1024).await.expect("below the limit");
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn a_commit_that_times_out_is_unknown_and_can_be_resolved() {
    let store = empty_store().await;
    let hurried = Options {
        write_timeout: Duration::from_millis(1),
        ..options()
    };
    let hurried = Cassandra::open(hurried, "replication").await.expect("open");
    let mut unknown = 0;
    for seq in 0..20 {
        let update = update(seq as usize, put(1 << 20));
        let key = update.key.clone();
        let batch = batch(acquire(&store).await, seq, vec![update]);
        match hurried.commit(batch).await {
            Err(CommitError::Unknown(_)) => unknown += 1,
            other => other.expect("commit"),
        }
        // The acquisition competes with the commit, so its own outcome can be unknown.
        while let Err(error) = store.shard_acquire(SHARD, "me", Timestamp::ZERO).await {
            assert!(matches!(error, StoreError::Unknown(_)), "{error}");
        }
        let happened = store.commit_happened(SHARD, "lane", seq).await;
        let run = store.run_load(SHARD, &key).await.expect("load");
        assert_eq!(happened.expect("resolve"), run.is_some());
    }
    assert!(0 < unknown);
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn scans_pass_more_deleted_rows_than_the_tombstone_limit() {
    let store = empty_store().await;
    let fence = acquire(&store).await;
    let deleted = 3 * TOMBSTONES_MAX;
    for (row, count) in [(put(1), deleted + 1), (RowWrite::Delete, deleted)] {
        let updates = Vec::from_iter((0..count).map(|run| update(run, row.clone())));
        for updates in updates.chunks(250) {
            let committed = store.commit(batch(fence, 1, updates.to_vec())).await;
            committed.expect("commit");
        }
    }
    let listed = store.run_list(SHARD, None, 1).await.expect("list");
    assert_eq!(listed, [update(deleted, RowWrite::Keep).key]);

    // Each commit adds a task and trims the one before.
    let task = |id| OutboxRow {
        first_task_id: TaskId::new(id),
        last_task_id: TaskId::new(id),
        data: Bytes::new(),
    };
    let last = TOMBSTONES_MAX as i64 / 2 + 100;
    for id in 1..=last {
        let mut batch = batch(fence, id, vec![update(0, RowWrite::Keep)]);
        batch.updates[0].outbox.push(task(id));
        batch.progress.push(ShardProgress {
            shard: SHARD,
            state: Bytes::new(),
            trim_outbox: Some(TaskId::new(id - 1)),
            trim_timers: None,
        });
        store.commit(batch).await.expect("commit");
    }
    let tasks = store.outbox_read(SHARD, TaskId::new(0), 9).await;
    assert_eq!(tasks.expect("read"), [task(last)]);
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn expired_markers_do_not_count_as_tombstones() {
    let session = empty_store().await.shards.session;
    let set_grace = async |seconds| {
        let cql = format!("ALTER TABLE store_tests.shard_rows WITH gc_grace_seconds = {seconds}");
        session.execute(cql).await.expect("alter");
    };
    set_grace(5).await;
    let store = empty_store().await;
    let fence = acquire(&store).await;
    let deletions = (0..2 * TOMBSTONES_MAX).map(|run| update(run, RowWrite::Delete));
    let committed = store.commit(batch(fence, 1, deletions.collect())).await;
    committed.expect("commit");
    let markers = "SELECT key FROM store_tests.shard_rows
        WHERE part = 0x8000000000000001 AND key > 0x08 LIMIT 1";
    while !matches!(session.query::<(Bytes,)>(markers).await.as_deref(), Ok([])) {
        assert_eq!(store.run_list(SHARD, None, 9).await.expect("list"), []);
    }
    assert_eq!(store.run_list(SHARD, None, 9).await.expect("list"), []);
    set_grace(864_000).await;
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn deleted_records_leave_few_markers_and_spare_their_neighbours() {
    let store = empty_store().await;
    let set = async |key: String| store.record_set("c", &key, None, "v".into()).await;
    let delete = async |key: String| store.record_delete("c", &key, b"v").await;
    for n in 0..60 {
        set(format!("a{n:02}")).await.expect("set");
    }
    // Each new record lands in the gap that the concurrent deletion wants to clear.
    for n in 0..30 {
        let both = futures::try_join!(delete(format!("a{n:02}")), set(format!("a{n:02}+")));
        both.expect("delete and set");
    }
    for n in 30..59 {
        delete(format!("a{n:02}")).await.expect("delete");
    }
    let left = store.record_list("c", "", None, 99).await.expect("list");
    let expected = (0..30).map(|n| format!("a{n:02}+")).chain(["a59".into()]);
    assert!(left.iter().map(|r| r.key.clone()).eq(expected), "{left:?}");
    for record in left {
        delete(record.key).await.expect("delete");
    }
    let rows =
        (store.shards.session).query::<(Bytes,)>("SELECT key FROM store_tests.directory_rows");
    assert_eq!(
        rows.await.expect("read").len(),
        2,
        "a marker, and the generation"
    );
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn records_from_before_the_buckets_stay_in_their_collection() {
    const LEDGER: &str = "ledger-entries";
    let store = empty_store().await;
    let keys: Vec<_> = (0..40).map(|n| format!("k{n:02}")).collect();
    let create = async |key: &str| store.record_set(LEDGER, key, None, "v".into()).await;
    for key in keys.iter().step_by(2) {
        create(key).await.expect("old");
    }
    let allowed = schema_store::record::allow_buckets(&store);
    allowed.await.expect("allow");
    for key in keys.iter().skip(1).step_by(2) {
        create(key).await.expect("new");
    }
    let page = store.record_list(LEDGER, "k", Some("k04"), 30).await;
    let listed = page.expect("list").into_iter().map(|record| record.key);
    assert_eq!(Vec::from_iter(listed), keys[5..35]);
    for key in &keys {
        assert!(matches!(create(key).await, Err(StoreError::Conflict(_))));
        let changed = store.record_set(LEDGER, key, Some(b"v"), "w".into());
        changed.await.expect("change");
        let deleted = store.record_delete(LEDGER, key, b"w");
        deleted.await.expect("delete");
        assert_eq!(store.record_get(LEDGER, key).await.expect("get"), None);
    }
}

#[tokio::test]
#[ignore = "needs Cassandra"]
async fn a_creation_from_before_the_buckets_conflicts_with_one_in_a_bucket() {
    const LEDGER: &str = "ledger-entries";
    let (slow, fast) = (empty_store().await, empty_store().await);
    let first = slow
        .directory
        .partition(Tuple::new().text("records").text(LEDGER));
    // The slow host chooses the first partition, and then waits for this lock.
    let lock = first.lock().await.expect("lock");
    let overtake = async {
        fast.record_get(LEDGER, "k").await.expect("get");
        schema_store::record::allow_buckets(&fast)
            .await
            .expect("allow");
        fast.record_set(LEDGER, "k", None, "fast".into())
            .await
            .expect("create");
        drop(lock);
    };
    let (late, ()) = tokio::join!(slow.record_set(LEDGER, "k", None, "slow".into()), overtake);
    assert!(matches!(late, Err(StoreError::Conflict(_))), "{late:?}");
    let stored = slow.record_get(LEDGER, "k").await.expect("get");
    assert_eq!(stored, Some("fast".into()));
}
