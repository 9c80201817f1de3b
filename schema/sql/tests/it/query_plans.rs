//! PostgreSQL keeps a plan until a table's next analysis, however much the table grows meanwhile.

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
