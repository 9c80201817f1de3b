//! Connections to PostgreSQL: failover, deadlines, passwords and limits.

use std::time::{Duration, Instant};

use futures::future::join_all;
use proto_ids::RunKey;
use schema_sql::{Options, PasswordSource, Plugin, ServerOptions, schema_setup, schema_status};
use schema_store::{CommitError, Store, StoreError, visibility::query::Query};

use crate::{acquire, creation, relay::Relay, server::Server, write_row};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn postgres_connections() {
    let (Some(old), Some(new)) = (Server::start().await, Server::start().await) else {
        return;
    };
    a_demoted_primary_is_left(&old, &new).await;
    a_host_list_follows_the_primary(&old, &new).await;
    silent_connections_are_replaced(&old).await;
    a_slow_statement_succeeds_on_a_retry(&old).await;
    a_commit_waits_for_a_slow_synchronous_standby(&old).await;
    a_direct_commit_is_one_round_trip(&old).await;
    lists_end_with_their_callers_and_block_nothing_else(&old).await;
    max_conns_is_never_exceeded(&old).await;
    the_lowest_connection_limit_is_reported(&old).await;
    old_connections_are_replaced(&old).await;
    a_connection_closed_while_idle_fails_no_call(&old).await;
    a_rotated_password_is_read_again(&old).await;
    errors_name_the_cause(&old).await;
}

pub(crate) fn over_tcp(
    port: u16,
    database: &str,
    change: impl FnOnce(&mut ServerOptions),
) -> Options {
    let mut postgres = ServerOptions {
        host: "127.0.0.1".into(),
        port,
        user: "meridian".into(),
        database: database.into(),
        ..Default::default()
    };
    change(&mut postgres);
    Options::new(Plugin::Postgres(postgres))
}

async fn open(port: u16, database: &str, change: impl FnOnce(&mut ServerOptions)) -> Store {
    let opened = schema_sql::open(over_tcp(port, database, change)).await;
    opened.expect("open")
}

async fn create(server: &Server, database: &str) {
    let sql = format!("CREATE DATABASE {database}");
    server.run("postgres", &sql).await;
    let options = server.options(database);
    schema_setup(&options).await.expect("set up");
}

async fn eventually(what: &str, condition: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !condition().await {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Counts Meridian's sessions in a database.
async fn sessions(server: &Server, database: &str, condition: &str) -> i64 {
    let sql = format!(
        "SELECT count(*) FROM pg_stat_activity
         WHERE application_name = 'meridian' AND datname = '{database}' AND {condition}"
    );
    server.value("postgres", &sql).await
}

/// Changes all sessions, including those that are open.
async fn set_read_only(server: &Server, value: &str) {
    let alter = format!("ALTER SYSTEM SET default_transaction_read_only = {value}");
    server.run("postgres", &alter).await;
    server.run("postgres", "SELECT pg_reload_conf()").await;
    let show = "SHOW default_transaction_read_only";
    let applies = async || server.value::<String>("postgres", show).await == value;
    eventually("the setting applies", applies).await;
}

async fn a_demoted_primary_is_left(old: &Server, new: &Server) {
    create(old, "demoted").await;
    create(new, "demoted").await;
    let relay = Relay::start(old.port).await;
    let store = open(relay.port, "demoted", |_| {}).await;
    let fence = acquire(&store).await;
    let commit = |seq, id| store.execution.commit(creation(fence, seq, id));
    commit(1, "before").await.expect("commit");
    // A server's readiness check and its watch of the database can overlap.
    let overlapping = (0..40).map(|_| store.cluster.cluster_check_health());
    let checked = futures::future::try_join_all(overlapping).await;
    checked.expect("healthy");

    set_read_only(old, "on").await;
    let unhealthy = store.cluster.cluster_check_health().await;
    let unhealthy = unhealthy.expect_err("no write succeeds").to_string();
    assert!(unhealthy.contains("read-only"), "{unhealthy}");
    let refused = commit(2, "during").await;
    assert!(
        matches!(&refused, Err(CommitError::Unavailable(text)) if text.contains("is read-only")),
        "{refused:?}"
    );
    let status = schema_status(&old.options("demoted")).await;
    status.expect("the schema of a read-only server can be read");

    relay.redirect(new.port);
    assert_eq!(acquire(&store).await, fence);
    commit(2, "after").await.expect("commit on the new primary");
    store.cluster.cluster_check_health().await.expect("healthy");
    let runs = "SELECT string_agg(workflow_id, ',') FROM run";
    assert_eq!(new.value::<String>("demoted", runs).await, "after");
    set_read_only(old, "off").await;
}

async fn a_host_list_follows_the_primary(first: &Server, second: &Server) {
    create(first, "listed").await;
    create(second, "listed").await;
    // The kernel accepts connections to this port, and nothing responds.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("bind");
    let others = [first.port, second.port].map(|port| ("127.0.0.1".to_owned(), port));
    set_read_only(first, "on").await;
    let port = silent.local_addr().expect("address").port();
    let store = open(port, "listed", |p| p.other_hosts = others.into()).await;
    let shards = "SELECT count(*) FROM shard";
    acquire(&store).await;
    assert_eq!(second.value::<i64>("listed", shards).await, 1);

    set_read_only(second, "on").await;
    set_read_only(first, "off").await;
    let health = store.cluster.cluster_check_health().await;
    health.expect_err("the open connection is read-only");
    acquire(&store).await;
    assert_eq!(first.value::<i64>("listed", shards).await, 1);
}

async fn silent_connections_are_replaced(server: &Server) {
    create(server, "silent").await;
    let relay = Relay::start(server.port).await;
    let store = open(relay.port, "silent", |_| {}).await;
    let fence = acquire(&store).await;
    let commit = |fence, seq, id| store.execution.commit(creation(fence, seq, id));
    commit(fence, 1, "before").await.expect("commit");
    write_row(&store).await;
    relay.silence_open_connections();
    let (outcome, read) = tokio::join!(commit(fence, 2, "lost"), store.cluster.cluster_list());
    assert!(
        matches!(&outcome, Err(CommitError::Unknown(text)) if text.contains("connection was lost")),
        "{outcome:?}"
    );
    assert!(matches!(read, Err(StoreError::Unavailable(_))), "{read:?}");
    // No further call fails: the idle connections of all pools were retired too.
    let fence = acquire(&store).await;
    commit(fence, 3, "after").await.expect("commit");
    write_row(&store).await;
}

async fn a_slow_statement_succeeds_on_a_retry(server: &Server) {
    create(server, "slow").await;
    let slow = "ALTER TABLE namespace_counter RENAME TO fast;
        CREATE VIEW namespace_counter AS SELECT fast.* FROM fast, pg_sleep(4.5)";
    server.run("slow", slow).await;
    let store = open(server.port, "slow", |_| {}).await;
    for expected in [false, false, true] {
        let read = store.namespace.namespace_version().await;
        assert_eq!(read.is_ok(), expected, "{read:?}");
        if let Err(error) = read {
            assert!(error.to_string().contains("within 4 s"), "{error}");
        }
    }
}

async fn a_commit_waits_for_a_slow_synchronous_standby(server: &Server) {
    create(server, "distant").await;
    let store = open(server.port, "distant", |_| {}).await;
    let fence = acquire(&store).await;
    let require_standby = async |name: &str| {
        let alter = format!("ALTER SYSTEM SET synchronous_standby_names = '{name}'");
        server.run("postgres", &alter).await;
        server.run("postgres", "SELECT pg_reload_conf()").await;
    };
    require_standby("away").await;
    // Abandoned health checks, as in a server. The first that hangs shows that the setting applies.
    let check =
        || tokio::time::timeout(Duration::from_secs(1), store.cluster.cluster_check_health());
    eventually("a commit waits", async || check().await.is_err()).await;
    let standby_returns = async {
        let waits_long = "wait_event = 'SyncRep' AND now() - query_start > '7 s'";
        let both_wait = async || {
            assert!(!matches!(check().await, Ok(Ok(()))));
            sessions(server, "distant", waits_long).await == 2
        };
        eventually("the commit outlasts its deadline", both_wait).await;
        let waiting = sessions(server, "distant", "wait_event_type IN ('IPC', 'Lock')").await;
        assert_eq!(waiting, 2);
        require_standby("").await;
    };
    let commit = store.execution.commit(creation(fence, 1, "w"));
    tokio::join!(commit, standby_returns).0.expect("commit");
}

async fn a_direct_commit_is_one_round_trip(server: &Server) {
    create(server, "direct").await;
    let careless = "ALTER DATABASE direct SET synchronous_commit = off;
        ALTER TABLE run ADD written_with TEXT DEFAULT current_setting('synchronous_commit')";
    server.run("direct", careless).await;
    let relay = Relay::start(server.port).await;
    let store = open(relay.port, "direct", |_| {}).await;
    let fence = acquire(&store).await;
    let commit = |seq, id| store.execution.commit(creation(fence, seq, id));
    commit(1, "prepares").await.expect("commit");
    let before = relay.requests();
    commit(2, "counted").await.expect("commit");
    assert_eq!(relay.requests() - before, 1);
    let durable = "SELECT count(*) FROM run WHERE written_with = 'on'";
    assert_eq!(server.value::<i64>("direct", durable).await, 2);
}

async fn lists_end_with_their_callers_and_block_nothing_else(server: &Server) {
    create(server, "lists").await;
    let store = open(server.port, "lists", |_| {}).await;
    let fence = acquire(&store).await;
    let mut lock = server.connect("lists").await;
    let locked = sqlx::raw_sql("BEGIN; LOCK visibility").execute(&mut lock);
    locked.await.expect("lock");
    let waiting = async || sessions(server, "lists", "wait_event_type = 'Lock'").await;
    let (namespace, query) = ("ns".into(), Query::default());
    let counts = join_all((0..12).map(|_| store.visibility.visibility_count(&namespace, &query)));
    let workflow_calls = async {
        eventually("the counts wait", async || waiting().await >= 2).await;
        let committed = store.execution.commit(creation(fence, 1, "w")).await;
        committed.expect("commit");
        let key = RunKey::new("ns", "w", "run");
        let run = store.execution.run_load(fence.shard, &key).await;
        assert!(run.expect("load").is_some());
    };
    tokio::select! {
        ended = counts => panic!("the table is locked: {ended:?}"),
        () = workflow_calls => {}
    }
    let version = "SELECT current_setting('server_version_num')::INT";
    if server.value::<i32>("postgres", version).await >= 140_000 {
        eventually("the counts are cancelled", async || waiting().await == 0).await;
    }
}

async fn the_lowest_connection_limit_is_reported(server: &Server) {
    server
        .run("postgres", "CREATE DATABASE few CONNECTION LIMIT 17")
        .await;
    let limit = schema_sql::connection_limit(&server.options("few")).await;
    assert_eq!(limit.expect("limit"), Some(17));
}

async fn max_conns_is_never_exceeded(server: &Server) {
    for size in [1, 3, 10] {
        let database = format!("limit_{size}");
        create(server, &database).await;
        let relay = Relay::start(server.port).await;
        let store = open(relay.port, &database, |p| p.pool_size = size).await;
        let before = relay.opened();
        let (store, fence) = (&store, acquire(&store).await);
        join_all((1..30).map(|seq| async move {
            let id = format!("w{seq}");
            let committed = store.execution.commit(creation(fence, seq, &id)).await;
            committed.expect("commit");
            let (namespace, id) = ("ns".into(), id.into());
            let current = store.execution.current_load(fence.shard, &namespace, &id);
            assert!(current.await.expect("lookup").is_some());
            store.cluster.cluster_list().await.expect("list");
            write_row(store).await;
        }))
        .await;
        let opened = relay.opened() - before;
        assert!(opened <= size as usize, "{opened} of {size}");
    }
}

async fn old_connections_are_replaced(server: &Server) {
    create(server, "lifetime").await;
    let (relay, lifetime) = (Relay::start(server.port).await, Duration::from_millis(100));
    let limit = |p: &mut ServerOptions| p.connection_lifetime = Some(lifetime);
    let store = open(relay.port, "lifetime", limit).await;
    acquire(&store).await;
    let before = relay.opened();
    tokio::time::sleep(lifetime).await;
    acquire(&store).await;
    assert_eq!(relay.opened() - before, 1);
    let one_is_left = async || sessions(server, "lifetime", "true").await == 1;
    eventually("the old connection is closed", one_is_left).await;
}

async fn a_connection_closed_while_idle_fails_no_call(server: &Server) {
    create(server, "unused").await;
    let store = open(server.port, "unused", |_| {}).await;
    write_row(&store).await;
    let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'unused'";
    server.run("postgres", end).await;
    let ended = async || sessions(server, "unused", "true").await == 0;
    eventually("the sessions end", ended).await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    let (namespace, query) = ("ns".into(), Query::default());
    let count = store.visibility.visibility_count(&namespace, &query).await;
    assert_eq!(count.expect("count").total, 1);
}

async fn a_rotated_password_is_read_again(server: &Server) {
    create(server, "rotated").await;
    let user = "CREATE USER app SUPERUSER PASSWORD 'first'";
    server.run("postgres", user).await;
    server.require_password("app").await;
    let folder = tempfile::tempdir().expect("folder");
    let file = folder.path().join("password");
    let command = PasswordSource::Command {
        program: "cat".into(),
        args: vec![file.display().to_string()],
        timeout: Duration::from_secs(30),
    };
    let rotate = async |password: &str| {
        std::fs::write(&file, format!("{password}\n")).expect("write");
        let sql = format!("ALTER USER app PASSWORD '{password}'");
        server.run("postgres", &sql).await;
        let end = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'";
        server.run("postgres", end).await;
        let ended = async || sessions(server, "rotated", "usename = 'app'").await == 0;
        eventually("the sessions end", ended).await;
    };
    for source in [PasswordSource::File(file.clone()), command] {
        rotate("first").await;
        let store = open(server.port, "rotated", |p| {
            (p.user, p.password) = ("app".into(), "first".into());
            p.password_source = Some(source);
        });
        let store = store.await;
        acquire(&store).await;
        rotate("second").await;
        let works = async || match store.cluster.cluster_list().await {
            Ok(_) => true,
            Err(StoreError::Unavailable(_)) => false,
            Err(error) => panic!("callers would not retry: {error}"),
        };
        eventually("the new password is used", works).await;
    }
}

async fn errors_name_the_cause(server: &Server) {
    for sql in [
        "CREATE DATABASE latin TEMPLATE template0 ENCODING 'LATIN1' LOCALE 'C'",
        "CREATE USER limited CONNECTION LIMIT 0",
    ] {
        server.run("postgres", sql).await;
    }
    for (database, user, password, expected) in [
        ("latin", "meridian", "", "encoding LATIN1"),
        ("postgres", "limited", "", "too many connections for role"),
        ("postgres", "app", "one\ttwo", "SCRAM authentication"),
    ] {
        let login = |p: &mut ServerOptions| (p.user, p.password) = (user.into(), password.into());
        let refused = schema_setup(&over_tcp(server.port, database, login)).await;
        let refused = refused.expect_err(expected).to_string();
        assert!(refused.contains(expected), "{refused}");
        assert!(!refused.contains(" at line "), "{refused}");
    }
}
