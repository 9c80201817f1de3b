//! A third cluster receives each run from its writer, so the runs of one id can arrive out of order.

use cluster_server::config::RedirectionPolicy;
use proto_messages::temporal::api::enums::v1::EventType;
use proto_replication::temporal::server::api::adminservice::v1::ReapplyEventsRequest;
use replication_peer::wire;
use scenarios_sim::test_env::simulate;

use super::pair::*;
use crate::{
    cluster::{Cluster, register, start_with_worker, stop, until},
    failovers::expect,
};

/// West, east and north, with `orders` active in west. North does not pull from west.
pub(super) async fn three_clusters() -> [Cluster; 3] {
    let (west, east) = connected().await;
    let north = start_with_worker("north", |it| it.redirection = RedirectionPolicy::Noop).await;
    for (one, other) in [(&west, &north), (&east, &north), (&north, &east)] {
        one.connect(other).await;
    }
    north.allow(&west, true, false).await;
    register(&west, "orders", &["west", "east", "north"]).await;
    east.hears_of(&west).await;
    north.hears_of(&west).await;
    [west, east, north]
}

/// Sends the run's signals for reapplication, as does the timer task of any standby that has received
/// the run late. Returns the versions of the signals that the current run then has.
pub(super) async fn offer_signals(active: &Cluster, id: &str, run_id: &str) -> Vec<i64> {
    let mut events = active.events(id, run_id).await;
    events.retain(|it| it.event_type() == EventType::WorkflowExecutionSignaled);
    assert_ne!(events, []);
    let namespace = active.node.registry().by_name(&"orders".into()).unwrap();
    let request = ReapplyEventsRequest {
        namespace_id: namespace.id.to_string(),
        workflow_execution: run(id, run_id),
        events: Some(wire::events_to_blob(&events)),
    };
    active.admin().reapply_events(request).await.unwrap();
    let current = active.events(id, "").await;
    versions_of(&current, EventType::WorkflowExecutionSignaled)
}

#[tokio::test]
async fn it_does_not_reapply_the_signal_of_a_run_that_has_only_arrived_late() {
    simulate();
    let [west, east, north] = three_clusters().await;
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
    assert_eq!(north.events("account", &first).await, []);
    north.connect(&west).await;
    let events = west.events("account", &first).await;
    until("the first run arrives", async || {
        north.events("account", &first).await.len() == events.len()
    })
    .await;
    expect(&east, 0, "namespace switchover --to north").await;

    assert_eq!(offer_signals(&north, "account", &first).await, [0; 0]);
    stop([west, east, north]).await;
}
