//! Commits beside an open snapshot, which makes the database keep every old row version.

use std::ops::Range;

use proto_ids::{ShardId, Timestamp};
use schema_store::{
    Store,
    execution::{CommitBatch, Fence},
    spill::SpillPosition,
    visibility::VisibilityWrite,
};
use sqlx::{Connection, Executor};

use crate::{acquire, creation, deletion, postgres::wait_for_no_connection, server::Server};

/// A batch that adds a row to each queue of the shard, and trims it.
fn churn(fence: Fence, seq: i64) -> CommitBatch {
    let mut batch = creation(fence, seq, &seq.to_string());
    batch.follows = (1 < seq).then_some(seq - 1);
    batch.progress = deletion(fence, seq, "").progress;
    batch.progress[0].state = seq.to_string().into();
    let page = SpillPosition {
        shard: fence.shard,
        queue: "queue".into(),
        position: seq,
    };
    // Few rows fit a page, so that a count of pages shows a scan.
    let data = bytes::Bytes::from(vec![0; 1_500]);
    batch.updates[0].outbox[0].data = data.clone();
    batch.updates[0].timers[0].data = data.clone();
    batch.spill.pages.push((page.clone(), data));
    batch.spill.trims.push(page);
    batch
}

/// Acquires two shards, so that a trim can also run into the deleted rows of the next shard.
pub(crate) async fn acquire_two(store: &Store) -> [Fence; 2] {
    let shard = ShardId::new(2);
    let second = store.shard.shard_acquire(shard, "me", Timestamp::ZERO);
    let range = second.await.expect("acquire").range;
    [acquire(store).await, Fence { shard, range }]
}

pub(crate) async fn commit_churn(store: &Store, fences: [Fence; 2], seqs: Range<i64>) {
    for (seq, fence) in seqs.zip(fences.into_iter().cycle()) {
        let committed = store.execution.commit(churn(fence, seq)).await;
        committed.expect("commit");
    }
}

pub(crate) async fn start() -> Option<(Server, Store)> {
    let server = Server::start_with(|_| vec!["autovacuum=off".into()]).await?;
    server.run("postgres", "CREATE DATABASE db").await;
    let mut options = server.options("db");
    options.auto_setup = true;
    Some((server, schema_sql::open(options).await.expect("open")))
}

#[tokio::test]
async fn postgres_writes_pass_no_old_row_versions() {
    const COMMITS: i64 = 2_000;
    let Some((server, store)) = start().await else {
        return;
    };
    let fences = acquire_two(&store).await;
    commit_churn(&store, fences, 1..3).await;
    server.run("db", "ANALYZE").await;
    let mut snapshot = server.connect("db").await;
    let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1";
    snapshot.execute(begin).await.expect("begin");
    commit_churn(&store, fences, 3..COMMITS).await;
    snapshot.close().await.expect("close");
    drop(store);
    wait_for_no_connection(&server, "db").await;
    for (table, rows_max) in [
        ("shard", 2),
        ("shard_progress", 2),
        ("outbox", 0),
        ("timer", 0),
        ("task_spill", 0),
        ("lane_commit", 100),
    ] {
        let sql = format!(
            "SELECT heap_blks_hit + heap_blks_read FROM pg_statio_user_tables WHERE relname = '{table}'"
        );
        let pages = server.value::<i64>("db", &sql).await / COMMITS;
        assert!(
            (1..8).contains(&pages),
            "{pages} pages of {table} for each commit"
        );
        let sql = format!("SELECT count(*) FROM {table}");
        let rows: i64 = server.value("db", &sql).await;
        assert!(rows <= rows_max, "{rows} rows of {table} remain");
    }
}

#[tokio::test]
async fn postgres_passes_an_expired_visibility_tombstone_once() {
    const EXPIRED: i64 = 1_000;
    let Some((server, store)) = start().await else {
        return;
    };
    let remove = async |store: &Store, runs: Range<i64>| {
        let writes = runs.map(|run| VisibilityWrite::Delete {
            namespace_id: "ns".into(),
            run_id: run.to_string().into(),
            version: 1,
        });
        let written = store.visibility.visibility_write(writes.collect()).await;
        written.expect("write");
    };
    remove(&store, 0..EXPIRED).await;
    drop(store);
    server
        .run("db", "UPDATE visibility SET start_time = 1")
        .await;
    let store = schema_sql::open(server.options("db")).await.expect("open");
    let mut snapshot = server.connect("db").await;
    let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1";
    snapshot.execute(begin).await.expect("begin");
    for run in EXPIRED..EXPIRED + 10 {
        remove(&store, run..run + 1).await;
    }
    snapshot.close().await.expect("close");
    drop(store);
    wait_for_no_connection(&server, "db").await;
    let sql =
        "SELECT idx_tup_read FROM pg_stat_user_indexes WHERE indexrelname = 'visibility_removed'";
    assert_eq!(server.value::<i64>("db", sql).await, EXPIRED);
    let sql = "SELECT count(*) FROM visibility";
    assert_eq!(server.value::<i64>("db", sql).await, 10);
}

/// Release 0.5.0 reads and writes queue positions only in the shard's row.
#[tokio::test]
async fn postgres_exchanges_queue_positions_with_an_earlier_release() {
    let Some((server, store)) = start().await else {
        return;
    };
    let fence = acquire(&store).await;
    commit_churn(&store, [fence; 2], 1..3).await;
    let take = "UPDATE shard SET range_id = range_id + 1 RETURNING state";
    assert_eq!(server.value::<Vec<u8>>("db", take).await, b"2");

    server.run("db", "UPDATE shard SET state = 'earlier'").await;
    let read = store.shard.shard_get(fence.shard).await.expect("get");
    assert_eq!(read.expect("shard").state, "earlier");

    // An acquisition that waits for a commit gets that commit's positions.
    let take = || {
        store
            .shard
            .shard_acquire(fence.shard, "me", Timestamp::ZERO)
    };
    assert_eq!(take().await.expect("acquire").state, "earlier");
    let mut commit = server.connect("db").await;
    let write = "BEGIN; SELECT FROM shard FOR NO KEY UPDATE;
        UPDATE shard_progress SET revision = revision + 1, state = 'in flight'";
    commit.execute(write).await.expect("write");
    let (taken, _) = tokio::join!(take(), async {
        let waits = "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)";
        while !server.value::<bool>("db", waits).await {}
        commit.execute("COMMIT").await.expect("commit")
    });
    assert_eq!(taken.expect("acquire").state, "in flight");
}

#[tokio::test]
async fn postgres_keeps_the_followed_batch_after_many_failures() {
    let Some((_server, store)) = start().await else {
        return;
    };
    let fence = acquire(&store).await;
    // The lane never learns the outcome of batch 900.
    for (seq, follows) in [(100, None), (900, Some(100)), (901, Some(100))] {
        let batch = CommitBatch {
            follows,
            ..churn(fence, seq)
        };
        store.execution.commit(batch).await.expect("commit");
    }
}

#[tokio::test]
async fn postgres_trims_rows_below_an_earlier_trim() {
    if let Some((server, store)) = start().await {
        let other = schema_sql::open(server.options("db")).await.expect("open");
        rows_below_an_earlier_trim_are_trimmed(&store, &other).await;
    }
}

/// `store` and `other` are two processes on one database.
pub(crate) async fn rows_below_an_earlier_trim_are_trimmed(store: &Store, other: &Store) {
    let commit = async |store: &Store, mut batch: CommitBatch| {
        batch.follows = None;
        store.execution.commit(batch).await
    };
    let add_rows = async |store, fence, seq| {
        let mut batch = churn(fence, seq);
        batch.progress.clear();
        batch.spill.trims.clear();
        commit(store, batch).await.expect("commit");
    };
    let trim_all = async |fence: Fence, seq| {
        commit(store, churn(fence, seq)).await.expect("commit");
        let runs = &store.execution;
        let outbox = runs.outbox_read(fence.shard, 0.into(), 1);
        assert_eq!(outbox.await.expect("read"), []);
        let timers = runs.timer_read(fence.shard, (Timestamp::ZERO, 0.into()), Timestamp::MAX, 1);
        assert_eq!(timers.await.expect("read"), []);
        assert_eq!(runs.spill_list(fence.shard).await.expect("list"), []);
    };
    let fence = acquire(store).await;
    trim_all(fence, 10).await;

    add_rows(store, fence, 1).await;
    let failed_trim = commit(store, churn(fence, 10)).await;
    failed_trim.expect_err("the run exists");
    trim_all(fence, 11).await;

    add_rows(other, acquire(other).await, 2).await;
    trim_all(acquire(store).await, 12).await;
}
