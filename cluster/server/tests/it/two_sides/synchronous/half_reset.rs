//! A takeover between the two commits in which a standby applies a reset: the first copies the
//! shared events of the base, and the second adds the reset run's own.

use proto_messages::temporal::api::workflowservice::v1 as api;
use scenarios_sim::test_env::simulate;
use schema_conformance::faults::{Fault, Faults};
use tokio::time::{Duration, sleep};

use super::{assert_unconfirmed, make_synchronous, running::take_over, unconfirmed::rejoin};
use crate::{
    cluster::{Cluster, stop, until},
    two_sides::{
        losing_side::{cut, heal},
        pair::*,
    },
};

/// Returns west and east, which has taken over with only the first commit.
async fn take_over_during_a_reset() -> (Cluster, Cluster) {
    simulate();
    let mut stores = new_stores();
    let faults = Faults::wrap(&mut stores[1]);
    let (west, east) = replicating_on(stores).await;
    make_synchronous(&west, &east).await;
    west.begin(starting("order")).await;
    west.work("order", completing()).await;
    until("east is in sync", async || !east.claim().await.is_empty()).await;
    // In simulated time. East's idle commits must not take the faults below.
    sleep(Duration::from_secs(60)).await;

    // After a failed commit east reads the run again, which the prefix below prevents.
    let succeeds = Fault::Conflict("no workflow");
    for fault in [succeeds, Fault::Conflict("order"), Fault::Conflict("order")] {
        faults.inject(fault);
    }
    let request = api::ResetWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("order", ""),
        workflow_task_finish_event_id: 4,
        request_id: "reset".into(),
        ..Default::default()
    };
    let mut client = west.workflows();
    let (reset, ()) = tokio::join!(client.reset_workflow_execution(request), async {
        until("east has the copy", async || east.runs().await.len() == 2).await;
        *faults.locked_prefix.lock() = Some("order");
    });
    assert_unconfirmed(reset.map(drop), "east");
    cut(&west, &east).await;
    west.allow(&east, false, false).await;
    *faults.locked_prefix.lock() = None;
    take_over(&east).await;
    (west, east)
}

#[tokio::test]
async fn the_old_cluster_discards_the_whole_run() {
    let (west, east) = take_over_during_a_reset().await;

    heal(&west, &east).await;
    east.reaches_guarantee().await;

    alike(&west, &east, &["order"]).await;
    for cluster in [&west, &east] {
        until("one run is left", async || cluster.runs().await.len() == 1).await;
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn the_copy_goes_although_the_old_cluster_stays_away() {
    let (west, east) = take_over_during_a_reset().await;

    until("one run is left", async || east.runs().await.len() == 1).await;

    rejoin(&west, &east, &["order"]).await;
    stop([west, east]).await;
}
