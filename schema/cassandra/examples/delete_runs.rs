//! Creates and deletes runs in shard 1 of a stopped cluster, as a long time of retention would.
//!
//! Usage: `delete_runs HOST:PORT KEYSPACE COUNT`. `scenarios/cassandra/run.py scale` calls it.

use std::error::Error;

use proto_ids::{RunKey, ShardId, Timestamp};
use schema_cassandra::{Cassandra, Options};
use schema_store::{
    execution::{CommitBatch, ExecutionStore, Expected, Fence, RowWrite, RunUpdate},
    namespace::NamespaceStore,
    shard::ShardStore,
};

const SHARD: ShardId = ShardId::new(1);
const RUNS_PER_BATCH: usize = 250;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let [_, address, keyspace, count] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: delete_runs HOST:PORT KEYSPACE COUNT".into());
    };
    let options = Options::new(address, keyspace);
    let store = Cassandra::open(options, "namespace-replication").await?;
    let namespace = store.namespace_get_by_name(&"default".into()).await?;
    let namespace = namespace.ok_or("the namespace `default` is missing")?.id;
    let range = (store
        .shard_acquire(SHARD, "delete_runs", Timestamp::ZERO)
        .await?)
        .range;
    let created = RowWrite::Put {
        version: 1,
        hot: "state".into(),
        start: None,
    };
    let runs = Vec::from_iter(0..count.parse::<usize>()?);
    for runs in runs.chunks(RUNS_PER_BATCH) {
        for row in [&created, &RowWrite::Delete] {
            let key = |run| RunKey::new(namespace.clone(), format!("deleted-{run}"), "run");
            let batch = CommitBatch {
                fences: vec![Fence {
                    shard: SHARD,
                    range,
                }],
                updates: runs.iter().map(|run| update(key(run), row)).collect(),
                ..Default::default()
            };
            store.commit(batch).await?;
        }
    }
    println!("deleted {count} runs in keyspace {keyspace}");
    Ok(())
}

fn update(key: RunKey, row: &RowWrite) -> RunUpdate {
    RunUpdate {
        shard: SHARD,
        key,
        expected: Expected::Any,
        row: row.clone(),
        items: Vec::new(),
        items_replaced: false,
        current: None,
        branches: Vec::new(),
        history: Vec::new(),
        outbox: Vec::new(),
        timers: Vec::new(),
    }
}
