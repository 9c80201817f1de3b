//! The stores on real databases: SQLite in a folder of its own, PostgreSQL in a server of its own.

mod connections;
mod crash;
mod cutter;
mod earlier_rows;
mod fences;
mod idle;
mod mysql;
mod pooler;
mod postgres;
mod query_plans;
mod relay;
mod rollback;
mod server;
mod snapshots;
mod sqlite;
mod stopping;
mod tls;
mod upgrades;

use proto_ids::{RunKey, ShardId, TaskId, Timestamp};
use schema_store::{
    Store,
    execution::{
        BranchRecord, CommitBatch, CurrentExpected, CurrentRecord, CurrentWrite, Expected, Fence,
        HistoryNode, ItemRowKey, ItemWrite, OutboxRow, RowWrite, RunUpdate, ShardProgress,
        TimerRow,
    },
    visibility::{VisibilityRecord, VisibilityWrite},
};

/// Takes shard 1.
async fn acquire(store: &Store) -> Fence {
    let now = Timestamp::from_millis(1);
    let record = store
        .shard
        .shard_acquire(ShardId::new(1), "me", now)
        .await
        .expect("acquire");
    Fence {
        shard: record.shard,
        range: record.range,
    }
}

/// Writes the visibility row of the only run of shard 1.
async fn write_row(store: &Store) -> VisibilityRecord {
    let record = VisibilityRecord {
        namespace_id: "ns".into(),
        run_id: "run".into(),
        version: 1,
        status: 1,
        ..Default::default()
    };
    let write = VisibilityWrite::Put(Box::new(record.clone()));
    let written = store.visibility.visibility_write(vec![write]).await;
    written.expect("write");
    let complete = store.visibility.visibility_set_complete(ShardId::new(1));
    complete.await.expect("note");
    record
}

/// Whether the row is there, and whether shard 1 is said to have all of its rows.
async fn check_row(store: &Store, record: &VisibilityRecord, is_complete: bool) {
    let complete = store.visibility.visibility_is_complete(ShardId::new(1));
    assert_eq!(complete.await.expect("ask"), is_complete);
    let (namespace_id, run_id) = (&record.namespace_id, &record.run_id);
    let row = store.visibility.visibility_get(namespace_id, run_id).await;
    assert_eq!(row.expect("get").as_ref(), Some(record));
}

/// A batch that creates one run with one of everything.
fn creation(fence: Fence, seq: i64, workflow: &str) -> CommitBatch {
    let task_id = TaskId::new(seq);
    let update = RunUpdate {
        shard: fence.shard,
        key: RunKey::new("ns", workflow, "run"),
        expected: Expected::Absent,
        row: RowWrite::Put {
            version: 1,
            hot: "hot".into(),
            start: Some("start".into()),
        },
        items: vec![ItemWrite {
            key: ItemRowKey {
                kind: 1,
                id: "item".to_owned(),
            },
            value: Some("value".into()),
        }],
        items_replaced: true,
        current: Some(CurrentWrite {
            expected: CurrentExpected::Absent,
            record: Some(CurrentRecord {
                run_id: "run".into(),
                request_id: "request".to_owned(),
                status: 1,
                last_write_version: 0,
                start_time: Timestamp::from_millis(1),
                first_run_id: "run".into(),
            }),
        }),
        branches: vec![BranchRecord {
            shard: fence.shard,
            tree_id: workflow.to_owned(),
            branch_id: "branch".to_owned(),
            ancestors: Vec::new(),
        }],
        history: vec![HistoryNode {
            tree_id: workflow.to_owned(),
            branch_id: "branch".to_owned(),
            node_id: 1,
            next_node_id: 4,
            data: "events".into(),
        }],
        outbox: vec![OutboxRow {
            first_task_id: task_id,
            last_task_id: task_id,
            data: "tasks".into(),
        }],
        timers: vec![TimerRow {
            fire_at: Timestamp::from_millis(seq),
            task_id,
            data: "timer".into(),
        }],
    };
    CommitBatch {
        lane: "lane".to_owned(),
        seq,
        follows: None,
        fences: vec![fence],
        updates: vec![update],
        ..CommitBatch::default()
    }
}

/// A batch that takes the run away again, and trims.
fn deletion(fence: Fence, seq: i64, workflow: &str) -> CommitBatch {
    let mut batch = creation(fence, seq, workflow);
    let update = &mut batch.updates[0];
    update.expected = Expected::Version(1);
    update.row = RowWrite::Delete;
    update.items = Vec::new();
    update.items_replaced = false;
    update.current = Some(CurrentWrite {
        expected: CurrentExpected::Run("run".into()),
        record: None,
    });
    batch.progress.push(ShardProgress {
        shard: fence.shard,
        state: "state".into(),
        trim_outbox: Some(TaskId::new(seq)),
        trim_timers: Some((Timestamp::from_millis(seq), TaskId::new(seq))),
    });
    batch
}
