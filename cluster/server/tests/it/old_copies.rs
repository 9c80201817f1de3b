//! An old copy of a cluster's store takes the original's place, and nobody says so.

use cluster_runtime::Random;
use namespaces::{clusters::restored, rules::OwnCluster};
use proto_replication::meridian::replication::v1::{GetReplicationStatusRequest, TallyRequest};
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use scenarios_sim::test_env::simulate;
use schema_store::memory::MemoryStore;

use crate::cluster::{Cluster, start, start_on, start_with_worker, stop, until};

const REOPENED: &str = "meridian_replication_reconnects_total";

fn extension(cluster: &Cluster) -> ReplicationExtensionServiceClient {
    ReplicationExtensionServiceClient::new(cluster.channel.clone())
}

async fn refusals(cluster: &Cluster) -> Vec<String> {
    let mut asked = extension(cluster);
    let status = asked.get_replication_status(GetReplicationStatusRequest::default());
    status.await.unwrap().into_inner().old_copies
}

/// Stops west, and lets east find the one that takes its place.
async fn replace(west: Cluster, by: &MemoryStore, east: &Cluster) -> Cluster {
    stop([west]).await;
    let west = start_on("west", by.store()).await;
    east.connect(&west).await;
    west
}

#[tokio::test]
async fn an_old_copy_is_refused_until_the_original_is_back_or_it_is_declared() {
    simulate();
    let original = MemoryStore::new();
    let west = start_on("west", original.store()).await;
    let east = start_with_worker("east", |_| {}).await;
    west.connect(&east).await;
    let copy = original.copy();
    east.connect(&west).await;
    let key = format!("west/{}", west.node.clusters().current().cluster_id);
    until("east has heard west count", async || {
        let heard = east.store.queue.queue_ack_get("tally-heard", &key).await;
        heard.unwrap() > Some(0)
    })
    .await;
    assert_eq!(refusals(&east).await, [""; 0]);

    let west = replace(west, &copy, &east).await;
    let said = refusals(&east).await.concat();
    assert!(
        said.contains("west is refused") && said.contains("meridian schema restored"),
        "{said}"
    );
    // The copy serves whoever asks; it is east that takes nothing from it.
    let before = east.metric(REOPENED);
    until("east turns stream after stream down", async || {
        east.metric(REOPENED) >= before + 12.0
    })
    .await;

    let west = replace(west, &original, &east).await;
    assert_eq!(refusals(&east).await, [""; 0]);

    let own = OwnCluster {
        name: "west".into(),
        ..Default::default()
    };
    let (store, random) = (copy.store(), Random::system());
    restored::settle(&own, &store, &random).await.unwrap();
    let west = replace(west, &copy, &east).await;
    assert_eq!(refusals(&east).await, [""; 0]);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_count_never_falls_and_one_that_is_behind_stays_so() {
    simulate();
    let (west, east) = (start("west", |_| {}).await, start("east", |_| {}).await);
    west.connect(&east).await;
    let id = west.node.clusters().current().cluster_id.clone();
    let count = async |cluster: &str, id: &str, heard, advance| {
        let question = TallyRequest {
            cluster_name: cluster.to_owned(),
            cluster_id: id.to_owned(),
            heard,
            advance,
            ..Default::default()
        };
        let answer = extension(&west).tally(question).await;
        answer.unwrap().into_inner().count
    };
    assert_eq!(count("east", &id, 0, true).await, 1);
    assert_eq!(count("east", &id, 1, true).await, 2);
    assert_eq!(count("east", &id, 0, true).await, 3, "asked late");
    assert_eq!(count("east", &id, 3, false).await, 3, "only looked at");
    assert_eq!(count("east", &id, 4, true).await, 3, "behind");
    assert_eq!(count("east", "other", 0, true).await, 3, "not meant");
    assert_eq!(count("north", &id, 0, true).await, 0, "a stranger");
    stop([west, east]).await;
}
