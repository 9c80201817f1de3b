//! The statement that locks and checks the fences of a commit on PostgreSQL.

use schema_store::{CommitError, execution::CommitBatch};
use sqlx::Executor;

use crate::{
    creation,
    postgres::wait_for_no_connection,
    snapshots::{acquire_two, commit_churn, start},
};

#[tokio::test]
async fn a_commit_reads_its_fence_once() {
    const COMMITS: i64 = 100;
    let Some((server, store)) = start().await else {
        return;
    };
    commit_churn(&store, acquire_two(&store).await, 1..COMMITS + 1).await;
    drop(store);
    wait_for_no_connection(&server, "db").await;
    let sql = "SELECT idx_scan FROM pg_stat_user_tables WHERE relname = 'shard'";
    assert_eq!(server.value::<i64>("db", sql).await / COMMITS, 1);
}

#[tokio::test]
async fn a_commit_locks_shards_in_order_and_sees_the_range_that_it_waited_for() {
    let Some((server, store)) = start().await else {
        return;
    };
    let [first, second] = acquire_two(&store).await;
    let mut new_owner = server.connect("db").await;
    let acquire = "BEGIN; UPDATE shard SET range_id = range_id + 1 WHERE shard_id = 1";
    new_owner.execute(acquire).await.expect("acquire");
    let batch = CommitBatch {
        fences: vec![second, first],
        ..creation(second, 1, "w")
    };
    let (committed, _) = tokio::join!(store.execution.commit(batch), async {
        let waits = "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)";
        while !server.value::<bool>("db", waits).await {}
        let finish = "SELECT FROM shard WHERE shard_id = 2 FOR NO KEY UPDATE NOWAIT; COMMIT";
        new_owner.execute(finish).await.expect("shard 2 is free")
    });
    assert!(
        matches!(&committed, Err(CommitError::Fenced(shards)) if *shards == [first.shard]),
        "{committed:?}"
    );
}
