//! A PostgreSQL database that goes back in time.

use proto_ids::RunKey;
use schema_store::{CommitError, execution::CommitBatch};

use crate::{acquire, creation, server::Server};

#[tokio::test]
async fn postgres_reports_a_rollback() {
    let (Some(server), Some(other)) = (Server::start().await, Server::start().await) else {
        return;
    };
    let open = async |server: &Server| {
        let options = server.options("postgres");
        schema_sql::schema_setup(&options).await.expect("set up");
        schema_sql::open(options).await.expect("open")
    };
    let (store, other_store) = (open(&server).await, open(&other).await);
    let timeline = store.cluster.cluster_timeline().await.expect("read");
    assert!(
        timeline.as_ref().is_some_and(|t| t.ends_with("/00000001")),
        "{timeline:?}"
    );
    assert_ne!(
        other_store.cluster.cluster_timeline().await.expect("read"),
        timeline
    );

    let fence = acquire(&store).await;
    let commit = async |seq, follows, workflow| {
        let batch = CommitBatch {
            follows,
            ..creation(fence, seq, workflow)
        };
        store.execution.commit(batch).await
    };
    commit(1, None, "first").await.expect("commit");
    commit(2, Some(1), "second").await.expect("commit");
    server
        .run("postgres", "DELETE FROM lane_commit WHERE seq = 2")
        .await;
    let rejected = commit(3, Some(2), "third").await;
    assert!(
        matches!(rejected, Err(CommitError::RolledBack)),
        "{rejected:?}"
    );
    let third = RunKey::new("ns", "third", "run");
    assert_eq!(
        store
            .execution
            .run_load(fence.shard, &third)
            .await
            .expect("load"),
        None
    );
}

#[tokio::test]
async fn a_replaced_postgres_primary_is_not_chosen() {
    let Some(old) = Server::start().await else {
        return;
    };
    let set_up = schema_sql::schema_setup(&old.options("postgres")).await;
    set_up.expect("set up");
    let new = old.promoted_copy().await;
    let options = schema_sql::ServerOptions {
        host: "127.0.0.1".to_owned(),
        port: old.port,
        other_hosts: vec![("127.0.0.1".to_owned(), new.port)],
        user: "meridian".to_owned(),
        database: "postgres".to_owned(),
        ..Default::default()
    };
    let options = schema_sql::Options::new(schema_sql::Plugin::Postgres(options));
    let store = schema_sql::open(options).await.expect("open");
    let timeline = store.cluster.cluster_timeline().await.expect("read");
    assert!(
        timeline.as_ref().is_some_and(|t| t.ends_with("/00000002")),
        "{timeline:?}"
    );

    drop(new);
    let mut refusal = String::new();
    for _ in 0..2 {
        let health = store.cluster.cluster_check_health().await;
        refusal = health.expect_err("no usable host").to_string();
    }
    assert!(refusal.contains("superseded timeline"), "{refusal}");
}
