//! A deletion that races another cluster's takeover, or its fetch of the run's events.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{
    FutureExt,
    future::{BoxFuture, try_join_all},
};
use parking_lot::Mutex;
use proto_messages::temporal::api::workflowservice::v1 as api;
use proto_replication::temporal::server::api::adminservice::v1::{
    CloseShardRequest, GetWorkflowExecutionRawHistoryV2Request, ImportWorkflowExecutionRequest,
};
use scenarios_sim::test_env::simulate;
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};
use tonic::Code;

use super::{
    losing_side::{cut, heal, take_over},
    pair::*,
};
use crate::cluster::{SHARDS, register, start_with_worker, start_with_worker_on, stop, until};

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

#[tokio::test]
async fn a_standby_refuses_the_import_of_a_deleted_run() {
    simulate();
    let west = start_with_worker("west", |_| {}).await;
    let east = start_with_worker("east", |_| {}).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    west.begin(starting("gone")).await;
    alike(&west, &east, &["gone"]).await;
    let keys = (1..=SHARDS).map(|shard| west.store.execution.run_list(shard.into(), None, 1));
    let key = try_join_all(keys).await.unwrap().concat().remove(0);
    let execution = run("gone", key.run_id.as_str());
    let export = GetWorkflowExecutionRawHistoryV2Request {
        namespace_id: key.namespace_id.to_string(),
        execution: execution.clone(),
        maximum_page_size: 10,
        ..Default::default()
    };
    let mut admin = west.admin();
    let exported = admin.get_workflow_execution_raw_history_v2(export).await;
    let exported = exported.unwrap().into_inner();
    let delete = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: execution.clone(),
    };
    let mut workflows = west.workflows();
    workflows.delete_workflow_execution(delete).await.unwrap();
    until("east has deleted it", async || east.runs().await.is_empty()).await;

    let mut import = ImportWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution,
        version_history: exported.version_history,
        history_batches: exported.history_batches,
        ..Default::default()
    };
    let page = east.admin().import_workflow_execution(import.clone()).await;
    import.token = page.unwrap().into_inner().token;
    import.history_batches.clear();
    let refusal = east.admin().import_workflow_execution(import).await;

    let refusal = refusal.unwrap_err();
    assert!(refusal.message().contains("cluster west"), "{refusal}");
    stop([west, east]).await;
}

/// Delays the next read of events while it is set.
#[derive(Default)]
struct SlowRead(AtomicBool);

impl Observer for SlowRead {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let is_slow = operation == "ReadHistoryBranch" && self.0.swap(false, Ordering::Relaxed);
        let delay = || tokio::time::sleep(Duration::from_secs(2)).map(|()| Fate::Done);
        is_slow.then(|| delay().boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

/// A peer takes a page without the events for lost data, and makes its task a dead letter.
#[tokio::test]
async fn a_fetch_that_a_deletion_overtakes_finds_no_run() {
    simulate();
    let slow = Arc::new(SlowRead::default());
    let store = observed(MemoryStore::new().store(), slow.clone());
    let west = start_with_worker_on("west", store).await;
    register(&west, "orders", &["west"]).await;
    let run_id = west.begin(starting("gone")).await;
    west.work("gone", completing()).await;
    let mut admin = west.admin();
    for shard_id in 1..=SHARDS {
        let emptying_the_cache = CloseShardRequest { shard_id };
        admin.close_shard(emptying_the_cache).await.unwrap();
    }
    let namespace = west.node.registry().by_name(&"orders".into()).unwrap();
    let fetch = GetWorkflowExecutionRawHistoryV2Request {
        namespace_id: namespace.id.to_string(),
        execution: run("gone", &run_id),
        maximum_page_size: 100,
        with_checkpoints: true,
        ..Default::default()
    };

    slow.0.store(true, Ordering::Relaxed);
    let (fetched, ()) = tokio::join!(admin.get_workflow_execution_raw_history_v2(fetch), async {
        until("the fetch reads", async || !slow.0.load(Ordering::Relaxed)).await;
        let delete = api::DeleteWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: run("gone", ""),
        };
        let mut client = west.workflows();
        client.delete_workflow_execution(delete).await.unwrap();
    });

    let batches = fetched.map(|page| page.into_inner().history_batches.len());
    assert_eq!(batches.map_err(|error| error.code()), Err(Code::NotFound));
    stop([west]).await;
}
