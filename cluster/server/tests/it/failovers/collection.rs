//! Moves of a namespace whose standby collects the batches of its runs.

use std::{cell::Cell, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use proto_messages::temporal::api::workflowservice::v1::SignalWorkflowExecutionRequest;
use scenarios_sim::test_env::{link, simulate};
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};
use tokio::time::sleep;

use super::*;
use crate::cluster::start_configured_on;

/// Long enough for a task to reach the standby, and much shorter than the window.
const SENT: Duration = Duration::from_millis(50);

thread_local! {
    static IS_EAST_STORE_DOWN: Cell<bool> = const { Cell::new(false) };
}

struct SlowCommits;

impl Observer for SlowCommits {
    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}

    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let commit = Box::pin(async {
            sleep(Duration::from_millis(5)).await;
            if IS_EAST_STORE_DOWN.get() {
                Fate::Refused
            } else {
                Fate::Done
            }
        });
        (operation == "UpdateWorkflowExecution").then_some(commit)
    }
}

/// East applies one task of each stream at a time, so storing all that it has collected takes a while.
async fn clusters() -> (Cluster, Cluster, TempDir) {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let values = [
        ("history.replicationCollectionMinRate", "0"),
        ("history.replicationCollectionWindow", "1s"),
        ("history.ReplicationProcessorSchedulerWorkerCount", "1"),
    ];
    let west = start_with_worker("west", |c| c.dynamic = settings(folder.path(), &values)).await;
    let store = observed(MemoryStore::new().store(), Arc::new(SlowCommits));
    let east = start_configured_on("east", store, |c| {
        c.dynamic = settings(folder.path(), &values)
    })
    .await;
    west.connect(&east).await;
    (west, east, folder)
}

async fn replicate(west: &Cluster) {
    register(west, "orders", &["west", "east"]).await;
    until("east is ready", async || {
        cli(west, "preflight --to east").await.0 == 0
    })
    .await;
}

async fn signal(cluster: &Cluster, workflow_id: &str) {
    let mut request = SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        signal_name: "pay".into(),
        ..Default::default()
    };
    request
        .workflow_execution
        .get_or_insert_default()
        .workflow_id = workflow_id.into();
    cluster
        .workflows()
        .signal_workflow_execution(request)
        .await
        .unwrap();
}

#[tokio::test]
async fn collected_events_survive_the_loss_of_their_sender() {
    let (west, east, _folder) = clusters().await;
    let link = link(west.address.parse().unwrap());
    east.connect_at(link.address.to_string()).await;
    replicate(&west).await;
    start_workflow(&west, "orders", "a").await;
    signal(&west, "a").await;
    sleep(SENT).await;
    assert_eq!(east.runs().await.len(), 0);

    link.refuse(true);
    link.break_connections();
    sleep(SENT).await;
    assert_eq!(east.runs().await.len(), 1);
    east.fail_over_to("east").await;
    let info = east.describe("a").await.workflow_execution_info.unwrap();
    assert_eq!(info.history_length, 3);
}

#[tokio::test]
async fn collected_events_of_a_lost_sender_outlast_an_outage_of_the_store() {
    let (west, east, _folder) = clusters().await;
    let link = link(west.address.parse().unwrap());
    east.connect_at(link.address.to_string()).await;
    replicate(&west).await;
    start_workflow(&west, "orders", "a").await;
    sleep(SENT).await;

    IS_EAST_STORE_DOWN.set(true);
    link.refuse(true);
    link.break_connections();
    sleep(Duration::from_secs(120)).await;
    assert_eq!(east.runs().await.len(), 0);
    IS_EAST_STORE_DOWN.set(false);
    until("east has the run", async || east.runs().await.len() == 1).await;
}

#[tokio::test]
async fn a_cancelled_stream_stores_its_collected_events() {
    let (west, east, _folder) = clusters().await;
    east.connect(&west).await;
    replicate(&west).await;
    start_workflow(&west, "orders", "a").await;
    sleep(SENT).await;
    assert_eq!(east.runs().await.len(), 0);

    // A new address replaces the streams.
    let link = link(west.address.parse().unwrap());
    east.connect_at(link.address.to_string()).await;
    link.refuse(true);
    link.break_connections();
    until("east has the run", async || east.runs().await.len() == 1).await;
}

#[tokio::test]
async fn the_first_write_after_a_forced_failover_finds_the_collected_events() {
    let (west, east, _folder) = clusters().await;
    east.connect(&west).await;
    replicate(&west).await;
    for n in 0..300 {
        start_workflow(&west, "orders", &n.to_string()).await;
        sleep(Duration::from_millis(10)).await;
    }
    sleep(SENT).await;
    assert!(east.runs().await.len() < 250);

    east.fail_over_to("east").await;
    signal(&east, "299").await;
}

#[tokio::test]
async fn the_window_does_not_lengthen_the_pause_of_a_switchover() {
    let (west, east, _folder) = clusters().await;
    east.connect(&west).await;
    replicate(&west).await;
    let load = async {
        for n in 0..=u32::MAX {
            start_workflow(&west, "orders", &n.to_string()).await;
            sleep(SENT).await;
        }
    };
    let switchover = async {
        sleep(Duration::from_secs(3)).await;
        expect(&west, 0, "namespace switchover --to east --max-pause 200ms").await;
    };
    tokio::select! {
        biased;
        () = switchover => {}
        () = load => unreachable!(),
    }
}
