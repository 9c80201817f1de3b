//! `dlq read|replay|purge --shard` against a real server.

use std::{path::Path, time::Duration};

use proto_messages::{Wire, temporal::server::api::enums::v1::ReplicationTaskType};
use proto_replication::{
    meridian::replication::v1::DeadLetter, temporal::server::api::replication::v1::ReplicationTask,
};
use sqlx::{Connection, SqliteConnection, sqlite::SqliteConnectOptions};

use crate::process::{Program, Server};

/// The stored name of the queue of replication tasks from west to east.
const QUEUE: &str = "3_west_east_4f5c596b";

/// Fills east's empty queue with one message per listed shard. Messages of shard 1 cannot be
/// replayed. The others can: they are status tasks, which need no workflow.
pub fn insert(database: &Path, shards: &[i32]) {
    let file = SqliteConnectOptions::new().filename(database);
    let file = file.busy_timeout(Duration::from_secs(60));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let mut db = SqliteConnection::connect_with(&file).await.expect("open");
        for (id, shard) in (1..).zip(shards) {
            let row = sqlx::query("INSERT INTO queue_message (queue, id, data) VALUES (?, ?, ?)");
            let row = row
                .bind(QUEUE)
                .bind(id)
                .bind(letter(*shard).to_wire().to_vec());
            row.execute(&mut db).await.expect("insert a message");
        }
        let row = sqlx::query("INSERT INTO queue (name, last_id) VALUES (?, ?)");
        let row = row.bind(QUEUE).bind(shards.len() as i64);
        row.execute(&mut db).await.expect("insert the queue");
        db.close().await.expect("close");
    });
}

fn letter(shard_id: i32) -> DeadLetter {
    let task = ReplicationTask {
        task_type: ReplicationTaskType::SyncShardStatusTask as i32,
        ..Default::default()
    };
    DeadLetter {
        source_cluster: "west".into(),
        source_shard_id: shard_id,
        shard_id,
        task: Some(task),
        undecoded_task: if shard_id == 1 { vec![0xff_u8] } else { vec![] }.into(),
        ..Default::default()
    }
}

fn dlq(server: &Server, line: &str) -> i32 {
    let output = server.run(&format!("dlq {line} --source-cluster west"));
    eprintln!("dlq {line}: {output:?}");
    output.code
}

fn ids(server: &Server, flags: &str) -> Vec<i64> {
    let output = server.run(&format!("dlq read --source-cluster west {flags} -o json"));
    let messages: Vec<serde_json::Value> =
        serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let ids = messages.iter().map(|m| m["message_id"].as_i64());
    ids.map(|id| id.expect("an id")).collect()
}

#[test]
fn shard_selects_the_messages_to_read_replay_and_purge() {
    let folder = tempfile::tempdir().expect("a folder");
    let east = Program::current().serve(folder.path(), "east", 2);
    insert(&east.database, &[1, 2, 1, 2, 1, 2]);
    assert_eq!(ids(&east, "--shard 0"), [1, 2, 3, 4, 5, 6]);
    assert_eq!(ids(&east, "--shard 2 --kind history"), [2, 4, 6]);

    assert_eq!(dlq(&east, "replay --shard 1"), 1);
    assert_eq!(ids(&east, ""), [1, 2, 3, 4, 5, 6]);
    assert_eq!(dlq(&east, "replay --shard 2 --last-message-id 4"), 0);
    assert_eq!(ids(&east, ""), [1, 3, 5, 6]);

    assert_eq!(dlq(&east, "purge --shard 1"), 1);
    assert_eq!(dlq(&east, "purge --shard 1 --last-message-id 3 --yes"), 0);
    assert_eq!(ids(&east, ""), [5, 6]);
    assert_eq!(dlq(&east, "purge --shard 2 --yes"), 0);
    assert_eq!(ids(&east, ""), [5]);

    let unsupported = east.run("dlq purge --kind timer --shard 1 --yes");
    assert_eq!(unsupported.code, 1);
    assert!(unsupported.stderr.contains("--shard"), "{unsupported:?}");
}

#[test]
fn a_shard_that_does_not_exist_is_rejected() {
    let folder = tempfile::tempdir().expect("a folder");
    let east = Program::current().serve(folder.path(), "east", 2);
    for verb in ["read", "replay", "purge --yes"] {
        let output = east.run(&format!("dlq {verb} --source-cluster west --shard 3"));
        assert_eq!(output.code, 1, "{output:?}");
        let expected = "shard 3 does not exist: cluster east has shards 1 to 2";
        assert!(output.stderr.contains(expected), "{output:?}");
    }
}
