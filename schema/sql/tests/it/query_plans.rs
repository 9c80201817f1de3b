//! PostgreSQL keeps a plan until a table's next analysis, however much the table grows meanwhile.

use proto_ids::TaskId;
use schema_store::{
    task_queue::{Position, TaskQueueKey},
    visibility::{VisibilityRecord, VisibilityWrite},
};

use crate::{acquire, creation, deletion, postgres::wait_for_no_connection, server::Server};

const TABLES: [&str; 5] = ["run", "run_item", "current_run", "outbox", "timer"];
const ROWS: i64 = 1_000;

fn insert_rows(first: i64, last: i64) -> String {
    let values = [
        "n, 'ns', n, 1, ''",
        "n, 'ns', n, 1, '', ''",
        "'ns', n, n, '', 1, 1, 1, ''",
        "n, n, ''",
        "n, n, ''",
    ];
    let insert = |(table, values)| {
        format!(
            "INSERT INTO {table} SELECT 2, {values} FROM generate_series({first}, {last}) AS n;"
        )
    };
    TABLES.into_iter().zip(values).map(insert).collect()
}

#[tokio::test]
async fn commits_scan_no_table_that_was_analyzed_while_nearly_empty() {
    let Some(server) = Server::start_with(|_| vec!["autovacuum=off".into()]).await else {
        return;
    };
    server.run("postgres", "CREATE DATABASE plans").await;
    let mut options = server.options("plans");
    options.auto_setup = true;
    let store = schema_sql::open(options).await.expect("open");
    let fence = acquire(&store).await;
    for (round, sql) in [
        (0, insert_rows(0, 0) + "ANALYZE"),
        (1, insert_rows(1, ROWS)),
    ] {
        server.run("plans", &sql).await;
        let (namespace_id, workflow_id) = ("ns".into(), "w".into());
        let current = (store.execution).current_load(fence.shard, &namespace_id, &workflow_id);
        assert_eq!(current.await.expect("load"), None);
        for batch in [
            creation(fence, 2 * round, "w"),
            deletion(fence, 2 * round + 1, "w"),
        ] {
            store.execution.commit(batch).await.expect("commit");
        }
    }
    drop(store);
    wait_for_no_connection(&server, "plans").await;
    for table in TABLES {
        let sql = format!(
            "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = '{table}'"
        );
        let read: i64 = server.value("plans", &sql).await;
        assert!((1..ROWS).contains(&read), "read {read} rows of {table}");
    }
}

#[tokio::test]
async fn a_backlog_that_was_analyzed_while_nearly_empty_is_not_scanned() {
    const TASKS: i64 = 20_000;
    let Some(server) = Server::start_with(|_| vec!["autovacuum=off".into()]).await else {
        return;
    };
    server.run("postgres", "CREATE DATABASE plans").await;
    let mut options = server.options("plans");
    options.auto_setup = true;
    let queues = schema_sql::open(options).await.expect("open").task_queue;
    let key = TaskQueueKey {
        namespace_id: "ns".into(),
        name: "q".into(),
        kind: 1,
    };
    let range = queues
        .task_queue_acquire(&[key.clone()].into())
        .await
        .expect("acquire")[&key];
    let insert = "INSERT INTO backlog_task SELECT 'ns', 'q', 1, n, '', 3, 0 FROM generate_series";
    let middle = Position {
        task_id: TaskId::new(TASKS / 2),
        ..Position::first_of(3)
    };
    for sql in [
        format!("{insert}(0, 0) AS n; ANALYZE"),
        format!("{insert}(1, {TASKS}) AS n"),
    ] {
        server.run("plans", &sql).await;
        for _ in 0..10 {
            let tasks = queues
                .task_queue_read(&key, middle, 500)
                .await
                .expect("read");
            let positions = tasks.iter().map(|task| task.position).collect();
            queues
                .task_queue_delete(&key, range, &positions)
                .await
                .expect("delete");
        }
    }
    drop(queues);
    wait_for_no_connection(&server, "plans").await;
    let sql = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'backlog_task'";
    let read: i64 = server.value("plans", sql).await;
    assert!((1..TASKS).contains(&read), "read {read} rows");
}

#[tokio::test]
async fn a_purge_scans_no_namespace_and_leaves_no_row() {
    const PURGED: i64 = 20;
    let Some(server) = Server::start_with(|_| vec!["autovacuum=off".into()]).await else {
        return;
    };
    server.run("postgres", "CREATE DATABASE plans").await;
    let mut options = server.options("plans");
    options.auto_setup = true;
    let store = schema_sql::open(options).await.expect("open").visibility;
    let put = |run: i64| {
        VisibilityWrite::Put(Box::new(VisibilityRecord {
            namespace_id: "ns".into(),
            run_id: run.to_string().into(),
            status: 1,
            ..Default::default()
        }))
    };
    store.visibility_write(vec![put(0)]).await.expect("write");
    server.run("plans", "ANALYZE").await;
    for rows in [0..0, 1..ROWS] {
        let written = store.visibility_write(rows.map(put).collect()).await;
        written.expect("write");
        for run in ROWS - PURGED..ROWS {
            let purge = VisibilityWrite::Purge {
                namespace_id: "ns".into(),
                run_id: run.to_string().into(),
                version: 1,
            };
            store.visibility_write(vec![purge]).await.expect("purge");
        }
    }
    drop(store);
    wait_for_no_connection(&server, "plans").await;
    let sql =
        "SELECT idx_tup_read FROM pg_stat_user_indexes WHERE indexrelname = 'visibility_pkey'";
    assert_eq!(server.value::<i64>("plans", sql).await, PURGED);
    let sql = "SELECT count(*) FROM visibility";
    assert_eq!(server.value::<i64>("plans", sql).await, ROWS - PURGED);
}
