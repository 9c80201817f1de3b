//! PostgreSQL behind PgBouncer. `PGBOUNCER` names the program if it is not Debian's.

use std::{
    fs::Permissions,
    net::TcpStream,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use futures::future::join_all;
use scenarios_launcher::{Process, free_port, postgres::Installation};
use schema_sql::schema_setup;
use schema_store::{CommitError, visibility::query::Query};

use crate::{acquire, connections::over_tcp, creation, server::Server, write_row};

/// A running PgBouncer; stopped when dropped.
struct Pooler {
    _process: Process,
    port: u16,
    _folder: tempfile::TempDir,
}

impl Pooler {
    async fn start(program: &Path, server: &Server, settings: &str) -> Self {
        let folder = tempfile::tempdir().expect("folder");
        let readable = Permissions::from_mode(0o755);
        std::fs::set_permissions(folder.path(), readable).expect("permissions");
        let port = free_port().expect("a port");
        let target = server.port;
        let file = folder.path().join("pgbouncer.ini");
        let text = format!(
            "[databases]\n* = host=127.0.0.1 port={target} user=meridian\n[pgbouncer]\n\
             listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\nauth_type = any\n\
             {settings}\n"
        );
        std::fs::write(&file, text).expect("write");
        // PgBouncer also refuses to run as root.
        let program = program.canonicalize().expect("an absolute path");
        let mut command = Installation::find().expect("PostgreSQL").command(program);
        let process = Process::spawn(command.arg(file).stderr(Stdio::null()));
        let pooler = Self {
            _process: process.expect("pgbouncer"),
            port,
            _folder: folder,
        };
        let deadline = Instant::now() + Duration::from_secs(60);
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(Instant::now() < deadline, "PgBouncer does not listen");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        pooler
    }
}

/// Whether it is version 1.21 or later.
fn tracks_prepared_statements(program: &Path) -> bool {
    let version = Command::new(program).arg("-V").output().expect("version");
    let version = String::from_utf8_lossy(&version.stdout);
    let minor = version.split('.').nth(1).expect("a version");
    minor.parse::<u32>().expect("a number") >= 21
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_behind_a_pooler() {
    let program = std::env::var_os("PGBOUNCER").unwrap_or("/usr/sbin/pgbouncer".into());
    let program = PathBuf::from(program);
    if !program.exists() {
        xtask_features::skip(&format!("PgBouncer at {}", program.display()));
        return;
    }
    let careless = [
        "synchronous_commit=off",
        "default_transaction_isolation=serializable",
    ];
    let Some(server) = Server::start_with(|_| careless.map(String::from).into()).await else {
        return;
    };
    let mut served = vec![
        "pool_mode = session",
        "pool_mode = session\nignore_startup_parameters = options",
    ];
    let mut refused = "pool_mode = transaction".to_owned();
    if tracks_prepared_statements(&program) {
        // The reset makes any reliance on session state fail.
        served.push(
            "pool_mode = transaction\nmax_prepared_statements = 100\ndefault_pool_size = 3\n\
             server_round_robin = 1\nserver_reset_query = RESET ALL\nserver_reset_query_always = 1",
        );
        refused.push_str("\nmax_prepared_statements = 0");
    } else {
        xtask_features::skip("PgBouncer 1.21 or later for transaction mode; session mode runs");
    }
    for (number, settings) in served.into_iter().enumerate() {
        let pooler = Pooler::start(&program, &server, settings).await;
        writes_are_durable(&server, &pooler, &format!("pooled_{number}")).await;
    }
    let pooler = Pooler::start(&program, &server, &refused).await;
    let error = schema_setup(&over_tcp(pooler.port, "postgres", |_| {})).await;
    let error = error.expect_err("no prepared statements").to_string();
    assert!(error.contains("pool_mode = session"), "{error}");
}

async fn writes_are_durable(server: &Server, pooler: &Pooler, database: &str) {
    let create = format!("CREATE DATABASE {database}");
    server.run("postgres", &create).await;
    server.run(database, "CREATE SCHEMA \"it's\"").await;
    let search_path = ("search_path".to_owned(), "\"it's\"".to_owned());
    let options = over_tcp(pooler.port, database, |p| p.settings.push(search_path));
    schema_setup(&options).await.expect(database);
    let tables = ["run", "shard", "visibility"];
    for table in tables {
        let record = format!(
            "ALTER TABLE \"it's\".{table} ADD written_with TEXT DEFAULT
             current_setting('synchronous_commit') || ', ' || current_setting('transaction_isolation')"
        );
        server.run(database, &record).await;
    }
    let store = &schema_sql::open(options).await.expect(database);
    let fence = acquire(store).await;
    join_all((1..20).map(|seq| async move {
        let id = format!("w{seq}");
        let commit = || store.execution.commit(creation(fence, seq, &id));
        commit().await.expect("commit");
        let again = commit().await;
        assert!(matches!(again, Err(CommitError::Conflict(_))), "{again:?}");
        let (namespace, id, query) = ("ns".into(), id.into(), Query::default());
        let current = store.execution.current_load(fence.shard, &namespace, &id);
        assert!(current.await.expect("lookup").is_some());
        write_row(store).await;
        let count = store.visibility.visibility_count(&namespace, &query).await;
        assert_eq!(count.expect("count").total, 1);
    }))
    .await;
    for table in tables {
        let sql = format!("SELECT string_agg(DISTINCT written_with, '; ') FROM \"it's\".{table}");
        let written_with: String = server.value(database, &sql).await;
        assert_eq!(written_with, "on, read committed", "{database}.{table}");
    }
}
