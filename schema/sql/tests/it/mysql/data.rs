//! Limits, collations and plans that are specific to MySQL.

use futures::future::try_join_all;
use proto_ids::{RunKey, TaskId, Timestamp};
use proto_messages::attributes::SearchAttributeValue;
use schema_store::{
    CommitError,
    visibility::{VisibilityRecord, VisibilityWrite},
};
use sqlx::Executor;

use super::Mysqld;
use crate::{acquire, creation, deletion, relay::Relay, snapshots};

pub(super) async fn ids_are_compared_as_bytes(server: &Mysqld) {
    let store = server.empty_store().await;
    let fence = acquire(&store).await;
    let ids = ["A", "a", "a ", "ä"];
    for (seq, id) in (1..).zip(ids) {
        store
            .execution
            .commit(creation(fence, seq, id))
            .await
            .expect(id);
    }
    let listed = store.execution.run_list(fence.shard, None, 9).await;
    assert_eq!(
        listed.expect("list"),
        ids.map(|id| RunKey::new("ns", id, "run"))
    );
}

pub(super) async fn large_values_are_stored_whole_or_refused(server: &Mysqld) {
    let store = server.empty_store().await;
    let fence = acquire(&store).await;
    // The first batch exceeds `max_allowed_packet` as a whole, and the last in one row.
    for (id_bytes, value_bytes, fits) in [
        (1_280, 5 << 20, true),
        (1_281, 1, false),
        (1, 8 << 20, false),
    ] {
        let mut batch = creation(fence, 1, "large");
        let update = &mut batch.updates[0];
        update.key.workflow_id = "w".repeat(id_bytes).into();
        update.outbox[0].data = vec![0xfe; value_bytes].into();
        update.items[0].value = Some(update.outbox[0].data.clone());
        let (key, value) = (update.key.clone(), update.items[0].value.clone());
        match (store.execution.commit(batch).await, fits) {
            (Ok(()), true) | (Err(CommitError::Refused(_)), false) => {}
            (outcome, _) => panic!("{id_bytes}, {value_bytes}: {outcome:?}"),
        }
        let run = store
            .execution
            .run_load(fence.shard, &key)
            .await
            .expect("load");
        assert!(run.map(|run| run.items[0].1.clone()) == value.filter(|_| fits));
    }
}

pub(super) async fn commits_take_two_round_trips_and_use_keys(server: &Mysqld) {
    let fence = acquire(&server.empty_store().await).await;
    let relay = Relay::start(server.port).await;
    let runs = server.open(|o| o.port = relay.port).await.execution;
    let mut many = creation(fence, 1, "first");
    for seq in 2..2_000 {
        let mut update = creation(fence, seq, &format!("w{seq}")).updates.remove(0);
        update.key.run_id = format!("r{seq:04}").into();
        many.updates.push(update);
    }
    runs.commit(many).await.expect("commit");

    let rows_read = async || -> i64 {
        let counters = server
            .run("SHOW GLOBAL STATUS LIKE 'Handler_read_next'")
            .await;
        counters[0].parse().expect("a number")
    };
    let (rows, requests) = (rows_read().await, relay.requests());
    runs.commit(deletion(fence, 2, "first"))
        .await
        .expect("commit");
    assert_eq!(relay.requests() - requests, 2);
    let after = (Timestamp::from_millis(1_900), TaskId::new(0));
    let timers = runs.timer_read(fence.shard, after, Timestamp::MAX, 5).await;
    let keys = runs
        .run_list(fence.shard, Some(RunKey::new("ns", "", "r1900")), 5)
        .await;
    assert_eq!(
        (timers.expect("read").len(), keys.expect("list").len()),
        (5, 5)
    );
    let absent = "absent".into();
    let keys = runs.run_list_in_namespace(fence.shard, &absent, None, 5);
    assert_eq!(keys.await.expect("list"), []);
    let read = rows_read().await - rows;
    assert!(read < 1_000, "{read} index entries were read");
}

pub(super) async fn trims_pass_no_rows_that_a_snapshot_keeps(server: &Mysqld) {
    let store = server.empty_store().await;
    snapshots::rows_below_an_earlier_trim_are_trimmed(&store, &server.open(|_| {}).await).await;

    let store = server.empty_store().await;
    let mut fences = snapshots::acquire_two(&store).await;
    // MariaDB reads past the end of a range to the next live row, which can be in a later shard.
    if server.run("SELECT version()").await[0].contains("MariaDB") {
        fences = [fences[1]; 2];
    }
    let mut snapshot = server.root("meridian").await.expect("connect");
    let begin = "START TRANSACTION WITH CONSISTENT SNAPSHOT";
    snapshot.execute(begin).await.expect("begin");
    let total = async || -> i64 {
        let sql = "SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_read_requests'";
        server.run(sql).await[0].parse().expect("a number")
    };
    let mut pages = Vec::new();
    for first in (1..2_000).step_by(400) {
        let before = total().await;
        snapshots::commit_churn(&store, fences, first..first + 400).await;
        pages.push(total().await - before);
    }
    // The first period also counts the purge of the previous test's rows.
    assert!(pages[4] < pages[1] * 3 / 2, "pages read: {pages:?}");
}

/// Deletions take turns, so their round trips limit the rate of retention. They need no shard's lock.
pub(super) async fn history_deletions_take_two_round_trips(server: &Mysqld) {
    let fence = acquire(&server.empty_store().await).await;
    let relay = Relay::start(server.port).await;
    let store = server.open(|o| o.port = relay.port).await;
    let batches = ["opens a connection", "counted"].map(|tree| creation(fence, 1, tree));
    let [first, counted] = batches.each_ref().map(|b| b.updates[0].branches[0].clone());
    for batch in batches {
        store.execution.commit(batch).await.expect("commit");
    }
    let mut commit = server.root("meridian").await.expect("connect");
    let lock = "BEGIN; SELECT * FROM shard FOR UPDATE";
    commit.execute(lock).await.expect("lock");
    store.history.history_delete(&first).await.expect("delete");
    let requests = relay.requests();
    let deleted = store.history.history_delete(&counted).await;
    deleted.expect("delete");
    assert_eq!(relay.requests() - requests, 2);
    assert!(server.run("SELECT 1 FROM history_node").await.is_empty());
}

pub(super) async fn racing_visibility_writers_leave_the_newest_attributes(server: &Mysqld) {
    let stores = [server.empty_store().await, server.open(|_| {}).await];
    for run in 0..20 {
        let writes = (1..).zip(&stores).map(|(version, store)| {
            let record = VisibilityRecord {
                run_id: run.to_string().into(),
                version,
                status: 1,
                search_attributes: [("Int01".into(), SearchAttributeValue::Int(version))].into(),
                ..Default::default()
            };
            store
                .visibility
                .visibility_write(vec![VisibilityWrite::Put(record.into())])
        });
        try_join_all(writes).await.expect("write");
    }
    let values = server
        .run("SELECT int_value FROM visibility_attribute")
        .await;
    assert_eq!(values, ["2"; 20]);
}

pub(super) async fn old_tombstones_expire(server: &Mysqld) {
    let store = server.empty_store().await;
    let remove = async |name: &str| {
        let write = VisibilityWrite::Delete {
            namespace_id: name.into(),
            run_id: name.into(),
            version: 1,
        };
        store
            .visibility
            .visibility_write(vec![write])
            .await
            .expect("remove");
    };
    remove("old").await;
    let age = "UPDATE visibility SET start_time = 1; UPDATE visibility_removal SET removed_at = 1";
    server.run(age).await;
    remove("new").await;
    let left = "SELECT run_id FROM visibility; SELECT run_id FROM visibility_removal";
    assert_eq!(server.run(left).await, ["new"; 2]);
}
