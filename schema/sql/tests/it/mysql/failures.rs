//! Lost connections, abandoned calls and database failovers.

use std::time::Duration;

use schema_store::{CommitError, Store, execution::CommitBatch, visibility::query::Query};
use sqlx::Executor;

use super::{Mysqld, mysqld::eventually};
use crate::{
    acquire, creation,
    cutter::{Cut, Cutter},
    relay::Relay,
};

pub(super) async fn a_lost_response_is_an_unknown_outcome(server: &Mysqld) {
    let direct = server.empty_store().await;
    let cutter = Cutter::start(server.port);
    let runs = server.open(|o| o.port = cutter.port).await.execution;
    for (seq, cut) in [(2, Cut::Answer), (4, Cut::CommitAnswer)] {
        let fence = acquire(&direct).await;
        let before = creation(fence, seq - 1, &format!("before {seq}"));
        runs.commit(before).await.expect("commit");
        let batch = creation(fence, seq, "cut");
        let key = batch.updates[0].key.clone();
        cutter.arm(cut);
        let outcome = runs.commit(batch).await;
        acquire(&direct).await;
        let happened = runs
            .commit_happened(fence.shard, "lane", seq)
            .await
            .expect("read");
        match (cut, outcome) {
            (Cut::Answer, Err(CommitError::Unavailable(_))) => assert!(!happened),
            (Cut::CommitAnswer, Err(CommitError::Unknown(_))) => {}
            other => panic!("{other:?}"),
        }
        let run = runs.run_load(fence.shard, &key).await.expect("load");
        assert_eq!(run.is_some(), happened);
    }
}

/// A growing quota of statements makes each statement of a commit fail in turn.
pub(super) async fn an_error_in_any_statement_stores_nothing(server: &Mysqld) {
    let fence = acquire(&server.empty_store().await).await;
    let store = server
        .open(|o| o.connection_lifetime = Some(Duration::ZERO))
        .await;
    let limit = async |quota: u32| {
        let alter = format!("ALTER USER meridian@localhost WITH MAX_QUERIES_PER_HOUR {quota}");
        server.run(&format!("{alter}; FLUSH USER_RESOURCES")).await;
    };
    for quota in 1..100 {
        limit(quota).await;
        let outcome = store.execution.commit(creation(fence, 1, "w")).await;
        let is_stored = !server.run("SELECT 1 FROM run").await.is_empty();
        assert_eq!(outcome.is_ok(), is_stored, "{quota}: {outcome:?}");
        if is_stored {
            assert!(quota > 1, "the quota has no effect");
            return limit(0).await;
        }
    }
    panic!("no quota was enough");
}

pub(super) async fn a_vanished_client_releases_its_shard(server: &Mysqld) {
    let fence = acquire(&server.empty_store().await).await;
    let relay = Relay::start(server.port).await;
    let runs = server.open(|o| o.port = relay.port).await.execution;
    let mut root = server.root("meridian").await.expect("connect");
    root.execute("BEGIN; SELECT * FROM shard FOR UPDATE")
        .await
        .expect("lock");
    // The commit gets the shard's lock only after its connection has fallen silent.
    let (outcome, _) = tokio::join!(runs.commit(creation(fence, 1, "w")), async {
        server.wait_for_statements("%FOR UPDATE%", 1).await;
        relay.silence_open_connections();
        root.execute("ROLLBACK").await.expect("unlock")
    });
    assert!(
        matches!(outcome, Err(CommitError::Unavailable(_))),
        "{outcome:?}"
    );
    eventually("the shard is free", async || {
        runs.commit(creation(fence, 2, "w")).await.is_ok()
    })
    .await;
}

pub(super) async fn a_lost_connection_fails_before_the_deadline_of_a_slow_statement(
    server: &Mysqld,
) {
    let fence = acquire(&server.empty_store().await).await;
    let relay = Relay::start(server.port).await;
    let store = server.open(|o| o.port = relay.port).await;
    let commit = |seq, id| store.execution.commit(creation(fence, seq, id));
    store.cluster.cluster_list().await.expect("list");
    commit(1, "before").await.expect("commit");

    relay.silence_open_connections();
    let lost = commit(2, "lost").await.expect_err("no response");
    assert!(lost.to_string().contains("connection was lost"), "{lost}");
    // The idle connections of all pools were retired too.
    store.cluster.cluster_list().await.expect("list");
    commit(2, "after").await.expect("commit");

    let mut root = server.root("meridian").await.expect("connect");
    let lock = root.execute("BEGIN; SELECT * FROM shard FOR UPDATE");
    lock.await.expect("lock");
    let slow = commit(3, "slow").await.expect_err("the shard is locked");
    assert!(slow.to_string().contains("within 4 s"), "{slow}");
    root.execute("ROLLBACK").await.expect("unlock");
}

pub(super) async fn an_abandoned_count_is_cancelled(server: &Mysqld) {
    let store = server.empty_store().await;
    let (namespace, all) = ("ns".into(), Query::default());
    let count = || store.visibility.visibility_count(&namespace, &all);
    let mut root = server.root("meridian").await.expect("connect");
    root.execute("LOCK TABLES visibility WRITE")
        .await
        .expect("lock");
    tokio::select! {
        ended = count() => panic!("{ended:?}"),
        () = server.wait_for_statements("%count(*)%", 1) => {}
    }
    server.wait_for_statements("%count(*)%", 0).await;
    assert_eq!(
        server.run("SHOW GLOBAL STATUS LIKE 'Com_kill'").await,
        ["1"]
    );
    root.execute("UNLOCK TABLES").await.expect("unlock");
    assert_eq!(count().await.expect("count").total, 0);
}

pub(super) async fn a_read_only_primary_is_left(first: &mut Mysqld) {
    let timeline = async |store: &Store| store.cluster.cluster_timeline().await.expect("read");
    let before = first.empty_store().await;
    let (fence, original) = (acquire(&before).await, timeline(&before).await);
    let second = first.fork().await;
    second.run("SET GLOBAL read_only = 1").await;
    // `read_only` does not stop this user, so the store has to notice it.
    first.run("GRANT ALL ON *.* TO meridian@localhost").await;
    let store = first
        .open(|o| o.other_hosts.push((o.host.clone(), second.port)))
        .await;
    assert_eq!(timeline(&store).await, original, "a crash is no promotion");
    store
        .execution
        .commit(creation(fence, 1, "lost"))
        .await
        .expect("commit");

    first.run("SET GLOBAL read_only = 1").await;
    second.run("SET GLOBAL read_only = 0").await;
    let next = CommitBatch {
        follows: Some(1),
        ..creation(fence, 2, "next")
    };
    let refused = store.execution.commit(next.clone()).await;
    assert!(
        matches!(refused, Err(CommitError::Unavailable(_))),
        "{refused:?}"
    );
    let detected = store.execution.commit(next).await;
    assert!(
        matches!(detected, Err(CommitError::RolledBack)),
        "{detected:?}"
    );
    let promoted = timeline(&store).await;
    assert_ne!(promoted, original);

    // The first server restarts as writable, without the second one's writes.
    first.run("SET GLOBAL read_only = 0").await;
    let restarted = first
        .open(|o| o.other_hosts.push((o.host.clone(), second.port)))
        .await;
    assert_eq!(timeline(&restarted).await, promoted);
    second.run("SET GLOBAL read_only = 1").await;
    let mut refusal = String::new();
    for _ in 0..2 {
        let health = store.cluster.cluster_check_health().await;
        refusal = health.expect_err("no usable host").to_string();
    }
    assert!(refusal.contains("superseded timeline"), "{refusal}");

    // A failback, after the first server has received the second one's timeline.
    let row = second
        .run("SELECT server FROM timeline; SELECT name FROM timeline")
        .await;
    let replicate = format!(
        "REPLACE INTO timeline VALUES (1, '{}', '{}')",
        row[0], row[1]
    );
    first
        .run(&format!("{replicate}; SET GLOBAL read_only = 0"))
        .await;
    let failed_back = timeline(&first.open(|_| {}).await).await;
    assert!(![original, promoted].contains(&failed_back));
}
