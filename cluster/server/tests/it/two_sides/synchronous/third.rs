//! A third cluster does not know which writes the synchronous standby has confirmed.

use namespaces::DURABILITY_KEY;
use scenarios_sim::test_env::simulate;

use super::{assert_unconfirmed, running::take_over};
use crate::{
    cluster::{Cluster, stop, until},
    cost::sum,
    failovers::{cli, expect},
    two_sides::{
        losing_side::heal,
        pair::*,
        rejoin::status,
        third::{offer_signals, three_clusters},
    },
};

async fn guarantee(active: &Cluster, standby: &Cluster) {
    let pair = format!("sync:{},{}", active.name, standby.name);
    active.set_data(DURABILITY_KEY, &pair).await.unwrap();
    active.reaches_guarantee().await;
    standby.reaches_guarantee().await;
}

async fn stop_pulling(reader: &Cluster, source: &Cluster) {
    reader.allow(source, true, false).await;
    until("the streams have ended", async || {
        let shards = status(source).await.shards;
        let mut readers = shards.iter().flat_map(|shard| &shard.remotes);
        readers.all(|it| it.cluster != reader.name || !it.connected)
    })
    .await;
}

/// Leaves the standby able to take over, and the links to the third cluster as they are.
async fn cut_in_sync(active: &Cluster, standby: &Cluster) {
    until("it is in sync", async || !standby.claim().await.is_empty()).await;
    stop_pulling(standby, active).await;
    stop_pulling(active, standby).await;
    active.allow(standby, false, false).await;
}

#[tokio::test]
async fn it_becomes_active_only_after_it_has_discarded_an_unconfirmed_signal() {
    simulate();
    let [west, east, north] = three_clusters().await;
    north.connect(&west).await;
    guarantee(&west, &east).await;
    west.begin(starting("order")).await;
    cut_in_sync(&west, &east).await;
    assert_unconfirmed(west.try_signal("order", "failed").await, "east");
    until("north has the signal", async || {
        north.signal_count("order").await == 1
    })
    .await;
    take_over(&east).await;
    north.hears_of(&east).await;
    east.set_data(DURABILITY_KEY, "async").await.unwrap();

    until("north is active", async || {
        cli(&east, "namespace switchover --to north").await.0 == 0
    })
    .await;

    assert_eq!(north.signal_count("order").await, 0);
    stop([west, east, north]).await;
}

#[tokio::test]
async fn after_a_takeover_it_receives_only_the_confirmed_writes() {
    simulate();
    let [west, east, north] = three_clusters().await;
    guarantee(&west, &east).await;
    west.begin(starting("order")).await;
    west.signal("order").await;
    cut_in_sync(&west, &east).await;
    assert_unconfirmed(west.try_signal("order", "failed").await, "east");
    take_over(&east).await;
    north.hears_of(&east).await;

    let questions = || sum(&east, "service_requests", "DescribeMutableState");
    let before = questions();
    north.connect(&west).await;
    until("north has asked east about the run again", async || {
        assert!(north.signal_count("order").await < 2);
        before + 3 <= questions()
    })
    .await;

    heal(&west, &east).await;
    alike(&east, &north, &["order"]).await;
    assert_eq!(north.signal_count("order").await, 1);
    stop([west, east, north]).await;
}

#[tokio::test]
async fn it_reapplies_nothing_from_before_a_switchover_that_a_takeover_has_followed() {
    simulate();
    let [west, east, north] = three_clusters().await;
    guarantee(&west, &east).await;
    let first = west.begin(starting("account")).await;
    west.signal("account").await;
    west.work("account", completing()).await;
    expect(&west, 0, "namespace switchover --to east").await;
    let mut again = starting("account");
    again.request_id = "again".into();
    let second = east.begin(again).await;
    until("the second run arrives", async || {
        !north.events("account", &second).await.is_empty()
    })
    .await;
    // East's verification would send the first run whole, so that it would never be a zombie.
    stop_pulling(&north, &east).await;
    cut_in_sync(&east, &west).await;
    expect(&west, 0, "namespace failover --to west").await;
    west.set_data(DURABILITY_KEY, "async").await.unwrap();
    assert_eq!(north.events("account", &first).await, []);
    north.connect(&west).await;
    until("north is active", async || {
        cli(&west, "namespace switchover --to north").await.0 == 0
    })
    .await;

    let active = north.node.manager().get(&"orders".into()).await.unwrap();
    assert_eq!(active.failover_version.get(), 13);
    assert_eq!(offer_signals(&north, "account", &first).await, [0; 0]);
    stop([west, east, north]).await;
}
