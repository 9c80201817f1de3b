//! A cluster that begins on an empty database, with the name or the failover version of an earlier one.

use cluster_server::Role;
use proto_messages::temporal::api::{
    enums::v1::EventType, operatorservice::v1::RemoveRemoteClusterRequest,
};
use scenarios_sim::test_env::simulate;

use super::pair::*;
use crate::{
    cluster::{SHARDS, start_with_worker, stop, until},
    failovers::{cli, expect},
};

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
            cli(&west, "namespace switchover --to east").await.0 == 0
        })
        .await;
        for number in 0..20 {
            east.begin(starting(&format!("order-{number}"))).await;
        }
        until("west has every run", async || west.runs().await.len() == 20).await;
        stop([west, east]).await;
    }
}

/// The events of a renumbered pair have versions that belong to the clusters of another pair.
#[tokio::test]
async fn a_namespace_moves_to_a_cluster_with_the_version_of_a_removed_one() {
    simulate();
    let (west, east) = replicating().await;
    for id in ["open", "closed"] {
        west.begin(starting(id)).await;
    }
    west.work("closed", completing()).await;
    expect(&west, 0, "namespace switchover --to east").await;
    expect(&east, 0, "namespace update --clusters east").await;
    stop([west]).await;
    let cluster_name = "west".to_owned();
    let request = RemoveRemoteClusterRequest { cluster_name };
    east.operator()
        .remove_remote_cluster(request)
        .await
        .unwrap();

    let north = start_with_worker("north", |config| {
        config.cluster.initial_failover_version = 1
    })
    .await;
    east.connect(&north).await;
    north.connect(&east).await;
    expect(&east, 0, "namespace update --clusters east,north").await;
    until("the switchover succeeds", async || {
        cli(&east, "namespace switchover --to north").await.0 == 0
    })
    .await;

    north.work("open", completing()).await;
    alike(&east, &north, &["open", "closed"]).await;
    let events = east.events("open", "").await;
    assert_eq!(
        versions_of(&events, EventType::WorkflowExecutionStarted),
        [1]
    );
    assert_eq!(
        versions_of(&events, EventType::WorkflowExecutionCompleted),
        [11]
    );
    expect(&north, 0, "verify --full").await;
    stop([east, north]).await;
}
