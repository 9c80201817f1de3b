//! A live drill purges the dead letters of its canary, and no others.

use proto_messages::Wire;
use proto_replication::{
    meridian::replication::v1::DeadLetter,
    temporal::server::api::replication::v1::{
        HistoryTaskAttributes, ReplicationTask, replication_task::Attributes,
    },
};
use serde_json::Value;
use sqlx::{Connection, SqliteConnection, sqlite::SqliteConnectOptions};

use super::Pair;

/// The stored name of the queue of replication tasks from west to east.
const QUEUE: &str = "3_west_east_4f5c596b";

/// Fills east's empty queue with one message for each namespace id.
async fn insert(pair: &Pair, namespace_ids: &[&str]) {
    let file = SqliteConnectOptions::new().filename(pair.dir.path().join("east.db"));
    let file = file.busy_timeout(std::time::Duration::from_secs(60));
    let mut db = SqliteConnection::connect_with(&file).await.expect("open");
    for (id, namespace_id) in (1..).zip(namespace_ids) {
        let attributes = HistoryTaskAttributes {
            namespace_id: (*namespace_id).to_owned(),
            ..Default::default()
        };
        let letter = DeadLetter {
            source_cluster: "west".into(),
            shard_id: 1,
            task: Some(ReplicationTask {
                attributes: Some(Attributes::HistoryTaskAttributes(attributes)),
                ..Default::default()
            }),
            ..Default::default()
        };
        let row = sqlx::query("INSERT INTO queue_message (queue, id, data) VALUES (?, ?, ?)");
        let row = row.bind(QUEUE).bind(id).bind(letter.to_wire().to_vec());
        row.execute(&mut db).await.expect("insert a message");
    }
    let row = sqlx::query("INSERT INTO queue (name, last_id) VALUES (?, ?)");
    let row = row.bind(QUEUE).bind(namespace_ids.len() as i64);
    row.execute(&mut db).await.expect("insert the queue");
}

#[tokio::test]
async fn only_the_dead_letters_of_the_canary_are_purged() {
    let pair = Pair::start().await;
    let json = async |line: &str| -> Vec<Value> {
        let text = pair
            .succeed(&format!("{line} -o json --profile east"))
            .await;
        serde_json::from_str(&text).expect(&text)
    };
    let mut drill = pair.drill("live-switchover --profile west --also-profile east");
    drill.wait_for("step 1 of").await;
    let namespaces = json("namespace list").await;
    let id_of = |name: &str| {
        let found = namespaces.iter().find(|n| n.to_string().contains(name));
        found.expect(name)["id"].as_str().expect("an id")
    };
    let (canary, orders) = (id_of("canary-"), id_of("orders"));
    insert(&pair, &[canary, canary, orders, canary]).await;
    drill.signal("INT").await;

    let left = drill.report(2).await["live"]["left_behind"].to_string();
    let expected = "1 in the queue `--source-cluster west` in east";
    assert!(left.contains(expected), "{left}");
    let messages = json("dlq read --source-cluster west").await;
    let ids = Vec::from_iter(messages.iter().map(|message| &message["message_id"]));
    assert_eq!(ids, [3, 4]);
}
