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
use tokio::sync::oneshot;

use super::{
    losing_side::{cut, heal, take_over},
    pair::*,
};
use crate::cluster::{register, start_with_worker, start_with_worker_on, stop, until};

/// Holds the next write of a tombstone, and fails it when the sender is dropped.
#[derive(Default)]
struct HeldTombstone(Mutex<Option<oneshot::Receiver<()>>>);

impl Observer for HeldTombstone {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let released = self.0.lock().take_if(|_| operation == "EnqueueMessage")?;
        Some(released.map(|_| Fate::Refused).boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

#[tokio::test]
async fn the_old_cluster_keeps_a_run_that_the_new_one_has_continued() {
    simulate();
    let held = Arc::new(HeldTombstone::default());
    let west =
        start_with_worker_on("west", observed(MemoryStore::new().store(), held.clone())).await;
    let east = start_with_worker("east", |_| {}).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    west.begin(starting("kept")).await;
    alike(&west, &east, &["kept"]).await;

    cut(&west, &east).await;
    let (release, released) = oneshot::channel();
    *held.0.lock() = Some(released);
    let delete = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("kept", ""),
    };
    west.workflows()
        .delete_workflow_execution(delete)
        .await
        .unwrap();
    until("the deletion waits", async || held.0.lock().is_none()).await;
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
    drop(release);
    tokio::time::sleep(Duration::from_secs(30)).await;
    assert_eq!(west.runs().await.len(), 1);
    stop([west, east]).await;
}
