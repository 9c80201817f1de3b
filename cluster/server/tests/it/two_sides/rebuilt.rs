//! A standby that returns under its old name and address, on an empty database.

use cluster_server::Role;
use scenarios_sim::test_env::simulate;

use super::pair::*;
use crate::cluster::{SHARDS, start_with_worker, stop, until};

#[tokio::test]
async fn the_survivor_pulls_from_every_shard_of_a_cluster_with_another_shard_count() {
    simulate();
    for shards in [SHARDS * 2, SHARDS / 2] {
        let (west, east) = replicating().await;
        let address = east.node.address(Role::Frontend).unwrap();
        stop([east]).await;
        let east = start_with_worker("east", |config| {
            config.cluster.shards = shards;
            config.roles.get_mut(&Role::Frontend).unwrap().grpc = address;
        })
        .await;
        east.connect(&west).await;
        until("the switchover succeeds", async || {
            crate::failovers::cli(&west, "namespace switchover --to east")
                .await
                .0
                == 0
        })
        .await;
        for number in 0..20 {
            east.begin(starting(&format!("order-{number}"))).await;
        }
        until("west has every run", async || west.runs().await.len() == 20).await;
        stop([west, east]).await;
    }
}
