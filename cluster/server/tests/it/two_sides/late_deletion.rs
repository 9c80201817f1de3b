//! A deletion that its cluster has not carried out when another cluster takes over.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use proto_messages::temporal::api::workflowservice::v1 as api;
use scenarios_sim::test_env::simulate;
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};

use super::{
    losing_side::{cut, heal, take_over},
    pair::*,
};
use crate::cluster::{register, start_with_worker, start_with_worker_on, stop, until};

/// Refuses to store tombstones, and counts the attempts, while it has a count.
#[derive(Default)]
struct RefusedTombstones(Mutex<Option<usize>>);

impl Observer for RefusedTombstones {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let mut refused = self.0.lock();
        *refused.as_mut().filter(|_| operation == "EnqueueMessage")? += 1;
        Some(async { Fate::Refused }.boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

#[tokio::test]
async fn the_old_cluster_keeps_a_run_that_the_new_one_has_continued() {
    simulate();
    let held = Arc::new(RefusedTombstones::default());
    let west =
        start_with_worker_on("west", observed(MemoryStore::new().store(), held.clone())).await;
    let east = start_with_worker("east", |_| {}).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    west.begin(starting("kept")).await;
    alike(&west, &east, &["kept"]).await;

    cut(&west, &east).await;
    *held.0.lock() = Some(0);
    let delete = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("kept", ""),
    };
    west.workflows()
        .delete_workflow_execution(delete)
        .await
        .unwrap();
    until("the deletion waits", async || Some(0) < *held.0.lock()).await;
    take_over(&east, &west).await;
    let terminate = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("kept", ""),
        ..Default::default()
    };
    east.workflows()
        .terminate_workflow_execution(terminate)
        .await
        .unwrap();
    heal(&west, &east).await;
    alike(&east, &west, &["kept"]).await;

    // East cannot resend the run from now on, as if it had died.
    cut(&west, &east).await;
    *held.0.lock() = None;
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(west.runs().await.len(), 1);
    stop([west, east]).await;
}
