//! The cost on PostgreSQL of the calls that an idle host repeats.

use crate::{postgres::wait_for_no_connection, snapshots::start};

#[tokio::test]
async fn a_list_of_queues_reads_no_message_of_an_excluded_queue() {
    let Some((server, store)) = start().await else {
        return;
    };
    for queue in ["log/1", "log/2", "letters"] {
        store
            .queue
            .queue_enqueue(queue, "m".into())
            .await
            .expect("enqueue");
    }
    store
        .queue
        .queue_list_except(&["log/"])
        .await
        .expect("list");
    drop(store);
    wait_for_no_connection(&server, "db").await;
    let sql = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE relname = 'queue_message'";
    assert_eq!(server.value::<i64>("db", sql).await, 1);
}

#[tokio::test]
async fn a_list_of_members_writes_nothing_while_no_row_has_expired() {
    let Some((server, store)) = start().await else {
        return;
    };
    let reject = "CREATE FUNCTION reject() RETURNS TRIGGER LANGUAGE plpgsql AS 'BEGIN RAISE division_by_zero; END';
        CREATE TRIGGER reject BEFORE DELETE ON member EXECUTE FUNCTION reject();
        INSERT INTO member VALUES ('host', '', 1)";
    server.run("db", reject).await;
    let members = store.cluster.member_list(proto_ids::Timestamp::ZERO).await;
    assert_eq!(members.expect("list").len(), 1);
}
