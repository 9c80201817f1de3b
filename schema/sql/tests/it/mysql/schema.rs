//! The schema commands, and the checks that precede them.

use schema_sql::{ServerOptions, schema_setup, schema_status, schema_upgrade};

use super::Mysqld;

pub(super) async fn mistakes_are_reported_before_any_write(server: &Mysqld) {
    let fails = async |change: fn(&mut ServerOptions), expected: &str| {
        let error = schema_setup(&server.options(change))
            .await
            .expect_err(expected);
        assert!(error.to_string().contains(expected), "{expected}: {error}");
    };
    fails(|o| o.password = "wrong".into(), "rejected user meridian").await;
    fails(|o| o.database = "other".into(), "has no database other").await;
    fails(
        |o| o.host = "/nonexistent/socket".into(),
        "cannot be reached",
    )
    .await;
    fails(
        |o| o.settings.push(("typo".into(), "1".into())),
        "connectAttributes.typo",
    )
    .await;
    for (name, bad, good) in [
        ("innodb_flush_log_at_trx_commit", "2", "1"),
        ("sync_binlog", "0", "1"),
        ("binlog_format", "STATEMENT", "'ROW'"),
        ("max_allowed_packet", "1048576", "16777216"),
    ] {
        server.run(&format!("SET GLOBAL {name} = {bad}")).await;
        fails(|_| {}, &format!("{name} = {bad}")).await;
        server.run(&format!("SET GLOBAL {name} = {good}")).await;
    }
    server
        .run("CREATE TABLE schema_version (db_name TEXT)")
        .await;
    fails(|_| {}, "tables of another program").await;
    fails(|_| {}, "`meridian migrate`").await;
    assert!(
        server
            .run("DROP TABLE schema_version; SHOW TABLES")
            .await
            .is_empty()
    );
}

/// Leaves the schema set up.
pub(super) async fn an_interrupted_setup_can_be_repeated(server: &Mysqld) {
    let options = server.options(|_| {});
    let refused = schema_sql::open(options.clone())
        .await
        .err()
        .expect("no schema");
    assert!(refused.to_string().contains("schema setup"), "{refused}");
    assert_eq!(schema_sql::members(&options).await.expect("members"), []);
    let concurrent = tokio::try_join!(schema_upgrade(&options), schema_upgrade(&options));
    let (complete, _) = concurrent.expect("both upgrades succeed");
    assert_eq!(complete[0].version, complete[0].latest);
    let tables = server.run("SHOW TABLES").await;

    server
        .run("DELETE FROM schema_version; DROP TABLE timeline, complete_shard")
        .await;
    schema_setup(&options).await.expect("repeat every step");
    assert_eq!(server.run("SHOW TABLES").await, tables);
    assert_eq!(schema_status(&options).await.expect("status"), complete);
}
