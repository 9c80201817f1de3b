//! Schema commands on a database that has other users: a dump, a second role, or Temporal Server.

use std::{path::Path, time::Duration};

use schema_sql::{Options, schema_setup, schema_status, schema_upgrade};
use sqlx::{Connection, Executor, SqliteConnection, sqlite::SqliteConnectOptions};

use crate::server::Server;

/// How long a condition may take on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

/// Takes the current schema back to that of 0.5.0. Step 18 only replaces a function.
const UNDO_STEPS_16_TO_18: &str = "
    DROP FUNCTION read_backlog, has_commit, write_queues, move_progress_to_shard CASCADE;
    DROP TABLE shard_progress;
    ALTER TABLE backlog_task DROP COLUMN priority, DROP COLUMN turn;
    DELETE FROM schema_version WHERE version >= 16";

/// The tables that identify Temporal's main database, and those of its visibility database.
const TEMPORAL_SCHEMAS: [&str; 3] = [
    "CREATE TABLE executions (id INT); CREATE TABLE current_executions (id INT)",
    "CREATE TABLE executions_visibility (id INT)",
    "CREATE TABLE executions_visibility (id INT); CREATE TABLE schema_version (curr_version TEXT)",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_behind_a_dump_blocks_no_statement_for_long() {
    let Some(server) = Server::start().await else {
        return;
    };
    let options = earlier_schema(&server, "dumped").await;
    let mut dump = server.connect("dumped").await;
    let lock = "SET application_name = 'pg_dump'; BEGIN; LOCK backlog_task IN ACCESS SHARE MODE";
    dump.execute(lock).await.expect("lock the table");
    let upgrade = tokio::spawn(async move { schema_upgrade(&options).await });
    let is_waiting = async {
        let waiters = "SELECT count(*) FROM pg_locks WHERE NOT granted";
        while server.value::<i64>("dumped", waiters).await == 0 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let waited = tokio::time::timeout(PATIENCE, is_waiting).await;
    waited.expect("the upgrade requests its lock");

    // This statement queues behind the upgrade's request, so it ends only if the upgrade yields.
    let read = server.value::<i64>("dumped", "SELECT count(*) FROM backlog_task");
    let read = tokio::time::timeout(PATIENCE, read).await;
    assert_eq!(read.expect("the read ends while the dump runs"), 0);
    assert!(!upgrade.is_finished());

    dump.close().await.expect("end the dump");
    let upgraded = upgrade.await.expect("no panic").expect("upgrade");
    assert_eq!(upgraded[0].version, upgraded[0].latest);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_privilege_is_not_the_callers_fault() {
    let Some(server) = Server::start().await else {
        return;
    };
    server.run("postgres", "CREATE DATABASE denied").await;
    let options = server.options("denied");
    schema_setup(&options).await.expect("set up");
    let store = schema_sql::open(options).await.expect("open");
    // A view reads with the rights of its owner, also for a superuser.
    let revoke = "
        CREATE ROLE powerless; ALTER TABLE queue_message RENAME TO hidden;
        CREATE VIEW queue_message AS SELECT * FROM hidden; ALTER VIEW queue_message OWNER TO powerless";
    server.run("denied", revoke).await;

    let error = store.queue.queue_read("any", 0, 1).await.unwrap_err();
    let is_expected = matches!(&error,
        schema_store::StoreError::Unavailable(text) if text.contains("permission denied"));
    assert!(is_expected, "{error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_schema_is_not_the_callers_fault() {
    use schema_store::{CommitError, StoreError, execution::CommitBatch};

    let Some(server) = Server::start().await else {
        return;
    };
    server.run("postgres", "CREATE DATABASE emptied").await;
    let options = server.options("emptied");
    schema_setup(&options).await.expect("set up");
    let store = schema_sql::open(options).await.expect("open");
    let empty = "DROP SCHEMA public CASCADE; CREATE SCHEMA public";
    server.run("emptied", empty).await;

    let error = store.queue.queue_read("any", 0, 1).await.unwrap_err();
    assert!(matches!(error, StoreError::Unavailable(_)), "{error:?}");
    let batch = CommitBatch {
        lane: "lane".to_owned(),
        seq: 1,
        ..CommitBatch::default()
    };
    let error = store.execution.commit(batch).await.unwrap_err();
    assert!(matches!(error, CommitError::Unavailable(_)), "{error:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_tables_and_functions_get_the_rights_of_the_existing_ones() {
    let Some(server) = Server::start().await else {
        return;
    };
    let options = earlier_schema(&server, "roles").await;
    let roles = r#"
        CREATE ROLE "the app"; CREATE ROLE reader; CREATE ROLE stranger;
        ALTER DEFAULT PRIVILEGES REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC;
        REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA public FROM PUBLIC;
        GRANT ALL ON ALL TABLES IN SCHEMA public TO "the app";
        GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA public TO "the app";
        GRANT SELECT ON ALL TABLES IN SCHEMA public TO reader;
        REVOKE SELECT ON audit FROM reader"#;
    server.run("roles", roles).await;
    schema_upgrade(&options).await.expect("upgrade");

    for (role, table, right, expected) in [
        ("the app", "shard_progress", "INSERT", true),
        ("the app", "shard_progress", "DELETE", true),
        ("reader", "shard_progress", "SELECT", true),
        ("reader", "shard_progress", "INSERT", false),
        ("reader", "audit", "SELECT", false),
        ("stranger", "shard_progress", "SELECT", false),
    ] {
        let sql = format!("SELECT has_table_privilege('{role}', '{table}', '{right}')");
        assert_eq!(server.value::<bool>("roles", &sql).await, expected, "{sql}");
    }
    for (role, expected) in [("the app", true), ("reader", false)] {
        let sql =
            format!("SELECT has_function_privilege('{role}', 'write_queues'::regproc, 'EXECUTE')");
        assert_eq!(server.value::<bool>("roles", &sql).await, expected, "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_postgres_database_of_temporal_is_named_and_left_unchanged() {
    let Some(server) = Server::start().await else {
        return;
    };
    for (number, tables) in TEMPORAL_SCHEMAS.into_iter().enumerate() {
        let name = format!("temporal_{number}");
        server
            .run("postgres", &format!("CREATE DATABASE {name}"))
            .await;
        server.run(&name, tables).await;
        let count = "SELECT count(*) FROM pg_class WHERE relnamespace = 'public'::regnamespace";
        let before: i64 = server.value(&name, count).await;
        assert_every_command_names_migrate(server.options(&name)).await;
        assert_eq!(server.value::<i64>(&name, count).await, before);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upgrade_keeps_to_the_existing_schema_whatever_the_search_path_has() {
    let Some(server) = Server::start().await else {
        return;
    };
    // One table of that name does not make it a database of Temporal.
    server
        .run("template1", "CREATE TABLE current_executions (id INT)")
        .await;
    let options = earlier_schema(&server, "paths").await;
    // The default search path begins with the schema that is named after the user.
    server.run("paths", "CREATE SCHEMA meridian").await;
    let upgraded = schema_upgrade(&options).await.expect("upgrade");
    assert_eq!(upgraded[0].version, upgraded[0].latest);
    let strays = "SELECT count(*) FROM pg_class WHERE relnamespace = 'meridian'::regnamespace";
    assert_eq!(server.value::<i64>("paths", strays).await, 0);
}

#[tokio::test]
async fn a_sqlite_file_of_temporal_is_named_and_left_unchanged() {
    for tables in TEMPORAL_SCHEMAS {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("dev.db");
        create_sqlite(&file, tables).await;
        let before = std::fs::read(&file).expect("read");
        assert_every_command_names_migrate(Options::sqlite(&file)).await;
        assert!(std::fs::read(&file).expect("read") == before, "it changed");
        assert_eq!(folder.path().read_dir().expect("list").count(), 1);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tables_that_citus_distributes_are_refused() {
    let Some(server) = Server::start().await else {
        return;
    };
    let options = server.options("postgres");
    schema_setup(&options).await.expect("set up");
    // Citus lists its distributed tables in a catalog table of this name.
    let catalog = "CREATE TABLE pg_dist_partition (logicalrelid regclass);
        CREATE TABLE unrelated (id INT); INSERT INTO pg_dist_partition VALUES ('unrelated')";
    server.run("postgres", catalog).await;
    drop(schema_sql::open(options.clone()).await.expect("open"));

    let distribute = "INSERT INTO pg_dist_partition VALUES ('run')";
    server.run("postgres", distribute).await;
    let error = schema_sql::open(options).await.err().expect("a refusal");
    assert!(error.to_string().contains("Citus"), "{error}");
}

async fn earlier_schema(server: &Server, name: &str) -> Options {
    server
        .run("postgres", &format!("CREATE DATABASE {name}"))
        .await;
    let options = server.options(name);
    let status = schema_setup(&options).await.expect("set up");
    assert_eq!(status[0].latest, 18, "undo the newer steps too");
    server.run(name, UNDO_STEPS_16_TO_18).await;
    options
}

async fn create_sqlite(file: &Path, tables: &'static str) {
    let options = SqliteConnectOptions::new()
        .filename(file)
        .create_if_missing(true);
    let mut database = SqliteConnection::connect_with(&options)
        .await
        .expect("create");
    database.execute(tables).await.expect("create the tables");
    database.close().await.expect("close");
}

async fn assert_every_command_names_migrate(mut options: Options) {
    options.auto_setup = true;
    for error in [
        schema_status(&options).await.err(),
        schema_setup(&options).await.err(),
        schema_upgrade(&options).await.err(),
        schema_sql::open(options.clone()).await.err(),
    ] {
        let error = error.expect("a refusal").to_string();
        assert!(
            error.contains("Temporal") && error.contains("`meridian migrate`"),
            "{error}"
        );
    }
}
