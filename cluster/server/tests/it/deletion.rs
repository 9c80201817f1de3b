//! Deleting a namespace, with the worker role that removes what it holds.

use std::time::Duration;

use cluster_server::config::DynamicConfig;
use proto_messages::temporal::api::{
    operatorservice::v1::DeleteNamespaceRequest, workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use schema_store::{
    task_queue::TaskQueueKey,
    visibility::{VisibilityRecord, VisibilityWrite, query::Query},
};
use tonic::Code;

use crate::cluster::{Cluster, register, start_request, start_with_worker, stop, until};

const SETTINGS: &str = "
system.namespaceCacheRefreshInterval:
- value: 50ms
worker.protectedNamespaces:
- value: [kept]
";

async fn west(folder: &tempfile::TempDir) -> Cluster {
    let dynamic = DynamicConfig {
        path: folder.path().join("settings.yaml"),
        interval: Duration::from_secs(60),
    };
    std::fs::write(&dynamic.path, SETTINGS).unwrap();
    start_with_worker("west", |config| config.dynamic = Some(dynamic)).await
}

fn delete(name: &str) -> DeleteNamespaceRequest {
    DeleteNamespaceRequest {
        namespace: name.into(),
        ..Default::default()
    }
}

async fn id_of(west: &Cluster, name: &str) -> Result<String, Code> {
    let request = api::DescribeNamespaceRequest {
        namespace: name.into(),
        ..Default::default()
    };
    let described = west.workflows().describe_namespace(request).await;
    let described = described.map_err(|refused| refused.code())?.into_inner();
    Ok(described.namespace_info.unwrap().id)
}

#[tokio::test]
async fn a_deleted_namespace_leaves_its_name_at_once_and_its_runs_soon() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let west = west(&folder).await;
    register(&west, "orders", &["west"]).await;
    let id = id_of(&west, "orders").await.unwrap();
    for workflow in ["a", "b"] {
        let started = west
            .workflows()
            .start_workflow_execution(start_request(workflow))
            .await;
        started.unwrap();
    }
    let deleted = west.operator().delete_namespace(delete("orders")).await;
    let deleted = deleted.unwrap().into_inner().deleted_namespace;
    assert_eq!(deleted, format!("orders-deleted-{}", &id[..5]));
    assert_eq!(id_of(&west, "orders").await, Err(Code::NotFound));
    let start = api::StartWorkflowExecutionRequest {
        namespace: deleted.clone(),
        ..start_request("late")
    };
    assert!(
        west.workflows()
            .start_workflow_execution(start)
            .await
            .is_err()
    );
    // The name is free again.
    register(&west, "orders", &["west"]).await;

    let gone = async {
        while id_of(&west, &deleted).await != Err(Code::NotFound) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let gone = tokio::time::timeout(Duration::from_secs(20), gone).await;
    gone.expect("the record goes, too");
    assert_eq!(west.runs().await, Vec::<String>::new());
    let id = id.as_str().into();
    let listed = west
        .store
        .visibility
        .visibility_count(&id, &Query::default())
        .await;
    assert_eq!(listed.unwrap().total, 0);
    let queue = TaskQueueKey {
        namespace_id: id,
        name: "orders".into(),
        kind: 1,
    };
    let first = west
        .store
        .task_queue
        .task_queue_acquire(&[queue.clone()].into())
        .await
        .unwrap();
    assert_eq!(first[&queue].get(), 1, "the queue is not known any more");
    stop([west]).await;
}

#[tokio::test]
async fn what_cannot_be_deleted_says_why() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let west = west(&folder).await;
    register(&west, "kept", &["west"]).await;
    let both = DeleteNamespaceRequest {
        namespace_id: id_of(&west, "kept").await.unwrap(),
        ..delete("kept")
    };
    let cases = [
        (
            both,
            Code::InvalidArgument,
            "Only one of namespace name or Id should be set on request.",
        ),
        (
            delete("none"),
            Code::InvalidArgument,
            "namespace none is not found",
        ),
        (
            delete("temporal-system"),
            Code::FailedPrecondition,
            "unable to delete system namespace",
        ),
        (
            delete("kept"),
            Code::FailedPrecondition,
            "namespace kept is protected from deletion",
        ),
    ];
    for (request, code, text) in cases {
        let refused = west.operator().delete_namespace(request).await.unwrap_err();
        assert_eq!((refused.code(), refused.message()), (code, text));
    }
    stop([west]).await;
}

#[tokio::test]
async fn a_record_stays_for_its_delay_after_all_else_has_gone() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let west = west(&folder).await;
    register(&west, "orders", &["west"]).await;
    let id = id_of(&west, "orders").await.unwrap();
    let mut client = west.workflows();
    let started = client.start_workflow_execution(start_request("closed"));
    started.await.unwrap();
    let mut terminate = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    terminate
        .workflow_execution
        .get_or_insert_default()
        .workflow_id = "closed".into();
    client
        .terminate_workflow_execution(terminate)
        .await
        .unwrap();
    let schedule = api::CreateScheduleRequest {
        namespace: "orders".into(),
        schedule_id: "never".into(),
        ..Default::default()
    };
    client.create_schedule(schedule).await.unwrap();
    let without_a_run = VisibilityWrite::Put(Box::new(VisibilityRecord {
        namespace_id: id.as_str().into(),
        run_id: "lost".into(),
        ..Default::default()
    }));
    let rows = &west.store.visibility;
    rows.visibility_write(vec![without_a_run]).await.unwrap();

    let by_id = DeleteNamespaceRequest {
        namespace_id: id.clone(),
        namespace_delete_delay: Duration::from_secs(3_600).try_into().ok(),
        ..Default::default()
    };
    let deleted = west.operator().delete_namespace(by_id).await;
    let deleted = deleted.unwrap().into_inner().deleted_namespace;
    until("it is wiped, and its record still there", async || {
        let record = west.node.manager().get(&deleted.as_str().into()).await;
        !record.unwrap().deletion.unwrap().wiped.is_zero()
    })
    .await;
    assert_eq!(west.runs().await, Vec::<String>::new());
    let (id, all) = (id.as_str().into(), Query::default());
    assert_eq!(rows.visibility_count(&id, &all).await.unwrap().total, 0);
    stop([west]).await;
}
