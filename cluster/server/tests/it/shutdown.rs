//! The time that a node takes to stop.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use proto_messages::temporal::api::workflowservice::v1 as api;
use scenarios_sim::test_env::simulate;
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};
use tokio::time::Instant;

use crate::cluster::{poll_request, register, start, start_on, start_request, stop, within};

/// Once set, no call to the store returns.
#[derive(Default)]
struct Silent(AtomicBool);

impl Observer for Silent {
    fn before(&self, _: Part, _: &'static str) -> Option<BoxFuture<'static, Fate>> {
        self.0
            .load(Ordering::Relaxed)
            .then(|| std::future::pending().boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

#[tokio::test]
async fn a_node_stops_within_twenty_seconds_while_its_store_is_silent() {
    simulate();
    let silent = Arc::new(Silent::default());
    let west = start_on("west", observed(MemoryStore::new().store(), silent.clone())).await;
    register(&west, "orders", &[]).await;
    west.first_task("stored").await;
    silent.0.store(true, Ordering::Relaxed);
    let request = within(start_request("stuck"), 500);
    west.workflows()
        .start_workflow_execution(request)
        .await
        .unwrap_err();

    let begun = Instant::now();
    let error = west.node.stop().await.unwrap_err();
    assert!(error.to_string().contains("aborted"), "{error}");
    assert!(
        begun.elapsed() <= Duration::from_secs(20),
        "{:?}",
        begun.elapsed()
    );
}

#[tokio::test]
async fn an_unanswered_query_does_not_block_a_stop() {
    simulate();
    for stops_frontend_alone in [false, true] {
        let west = start("west", |config| {
            config.membership.alone = !stops_frontend_alone
        })
        .await;
        register(&west, "orders", &[]).await;
        let task = west.first_task("queried").await;
        let mut worker = west.workflows();
        let completion = api::RespondWorkflowTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: task.task_token,
            ..Default::default()
        };
        worker
            .respond_workflow_task_completed(completion)
            .await
            .unwrap();
        let mut query = api::QueryWorkflowRequest {
            namespace: "orders".into(),
            execution: task.workflow_execution,
            ..Default::default()
        };
        query.query.get_or_insert_default().query_type = "state".into();

        let (stopped, remaining) = match stops_frontend_alone {
            true => (west.another_frontend().await, Some(west)),
            false => (west, None),
        };
        let mut client = stopped.workflows();
        let (queried, ()) = tokio::join!(client.query_workflow(within(query, 60_000)), async {
            let polled = worker.poll_workflow_task_queue(within(poll_request(), 30_000));
            assert!(polled.await.unwrap().into_inner().query.is_some());
            stopped.node.stop().await.unwrap();
        });
        assert_eq!(queried.unwrap_err().code(), tonic::Code::Unavailable);
        stop(remaining).await;
    }
}
