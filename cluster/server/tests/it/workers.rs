//! What workers tell of themselves, as a client sees it.

mod drainage;

use proto_messages::temporal::api::{
    enums::v1::WorkerStatus, worker::v1::WorkerHeartbeat, workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use tonic::Code;

use crate::cluster::{pair, stop};

/// They tell it to any cluster, and it is known where the namespace is active. The last word comes with their shutdown.
#[tokio::test]
async fn workers_are_listed_until_they_shut_down() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let describe = api::DescribeNamespaceRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let described = west.workflows().describe_namespace(describe).await.unwrap();
    let info = described.into_inner().namespace_info.unwrap();
    let capabilities = info.capabilities.unwrap();
    assert!(capabilities.worker_heartbeats && capabilities.worker_poll_complete_on_shutdown);

    let heartbeat = |status: WorkerStatus| WorkerHeartbeat {
        worker_instance_key: "w".into(),
        task_queue: "orders".into(),
        status: status as i32,
        ..Default::default()
    };
    let record = api::RecordWorkerHeartbeatRequest {
        namespace: "orders".into(),
        worker_heartbeat: vec![heartbeat(WorkerStatus::Running)],
        ..Default::default()
    };
    let recorded = east.workflows().record_worker_heartbeat(record).await;
    recorded.unwrap();
    let list = api::ListWorkersRequest {
        namespace: "orders".into(),
        query: "TaskQueue = 'orders'".into(),
        ..Default::default()
    };
    let listed = west.workflows().list_workers(list).await.unwrap();
    let workers = listed.into_inner().workers;
    assert_eq!(
        (workers.len(), workers[0].task_queue.as_str()),
        (1, "orders")
    );
    let describe = api::DescribeWorkerRequest {
        namespace: "orders".into(),
        worker_instance_key: "w".into(),
    };
    let described = west.workflows().describe_worker(describe.clone()).await;
    let worker = described.unwrap().into_inner().worker_info.unwrap();
    let told = worker.worker_heartbeat.unwrap();
    assert_eq!(told, heartbeat(WorkerStatus::Running));

    let farewell = api::ShutdownWorkerRequest {
        namespace: "orders".into(),
        worker_instance_key: "w".into(),
        worker_heartbeat: Some(heartbeat(WorkerStatus::Shutdown)),
        ..Default::default()
    };
    east.workflows().shutdown_worker(farewell).await.unwrap();
    let gone = west.workflows().describe_worker(describe).await;
    assert_eq!(gone.unwrap_err().code(), Code::NotFound);
    let count = api::CountWorkersRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let counted = west.workflows().count_workers(count).await.unwrap();
    assert_eq!(counted.into_inner().count, 0);
    stop([west, east]).await;
}
