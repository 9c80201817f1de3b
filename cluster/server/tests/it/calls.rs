//! What a client sees of one cluster.

use std::time::Duration;

use bytes::Bytes;
use cluster_rpc::status;
use cluster_server::config::DynamicConfig;
use futures::FutureExt;
use futures::{StreamExt, stream::FuturesUnordered};
use proto_messages::temporal::api::{
    enums::v1::ResourceExhaustedCause,
    errordetails::v1::{
        NamespaceAlreadyExistsFailure, NamespaceInvalidStateFailure, NamespaceNotFoundFailure,
        ResourceExhaustedFailure,
    },
    operatorservice::v1 as operator,
    workflowservice::v1 as api,
};
use proto_replication::temporal::server::api::adminservice::v1 as admin;
use scenarios_sim::test_env::simulate;
use schema_store::namespace::NamespaceRecord;
use tonic::Code;

use crate::cluster::{
    BEING_SERVED, pair, poll_request, register, start, start_request, stop, within,
};

#[tokio::test]
async fn what_every_sdk_asks_first() {
    simulate();
    let west = start("west", |_| {}).await;
    let info = west
        .workflows()
        .get_system_info(api::GetSystemInfoRequest {})
        .await
        .unwrap();
    let capabilities = info.into_inner().capabilities.unwrap();
    assert!(capabilities.eager_workflow_start && capabilities.internal_error_differentiation);
    assert!(
        !capabilities.server_scaled_deployments
            && capabilities.supports_schedules
            && capabilities.nexus
    );
    let describe = |namespace: &str, id: &str| api::DescribeNamespaceRequest {
        namespace: namespace.into(),
        id: id.into(),
        ..Default::default()
    };
    let system = west
        .workflows()
        .describe_namespace(describe("temporal-system", ""))
        .await;
    let info = system.unwrap().into_inner().namespace_info.unwrap();
    assert_eq!(info.id, "32049b68-7872-4094-8e63-d0dd59896a83");
    assert_eq!(info.limits.unwrap().blob_size_limit_error, 2 << 20);
    let unknown = west
        .workflows()
        .describe_namespace(describe("nobody", ""))
        .await
        .unwrap_err();
    assert_eq!(unknown.code(), Code::NotFound);
    let detail: NamespaceNotFoundFailure = status::decode_detail(&unknown).unwrap();
    assert_eq!(detail.namespace, "nobody");
    let both = west
        .workflows()
        .describe_namespace(describe("a", "b"))
        .await
        .unwrap_err();
    assert_eq!(
        both.message(),
        "Only one of namespace name or Id should be set on request."
    );

    // A node that stops says so before it closes its ports.
    let mut client = west.workflows();
    let mut stopping = Box::pin(stop([west]));
    assert!((&mut stopping).now_or_never().is_none());
    let refused = client.get_system_info(api::GetSystemInfoRequest {}).await;
    assert_eq!(
        refused.unwrap_err().message(),
        "Frontend is not healthy yet"
    );
    stopping.await;
}

#[tokio::test]
async fn calls_are_refused_as_clients_expect() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let mut client = west.workflows();
    let missing = api::StartWorkflowExecutionRequest {
        namespace: "nobody".into(),
        ..start_request("a")
    };
    let refused = client.start_workflow_execution(missing).await.unwrap_err();
    assert!(status::decode_detail::<NamespaceNotFoundFailure>(&refused).is_some());
    let unnamed = api::StartWorkflowExecutionRequest {
        namespace: String::new(),
        ..start_request("a")
    };
    let refused = client.start_workflow_execution(unnamed).await.unwrap_err();
    assert_eq!(refused.message(), "Namespace not set on request.");

    let store = &west.store.namespace;
    let unreadable = NamespaceRecord {
        id: "broken".into(),
        name: "broken".into(),
        data: Bytes::from_static(&[0xff; 9]),
        notification_version: store.namespace_version().await.unwrap(),
    };
    let version = unreadable.notification_version;
    let created = store.namespace_create(unreadable, version, None).await;
    created.unwrap();
    let breaks = api::StartWorkflowExecutionRequest {
        namespace: "broken".into(),
        ..start_request("a")
    };
    let masked = client.start_workflow_execution(breaks).await.unwrap_err();
    assert_eq!(masked.code(), Code::Internal);
    assert!(
        masked
            .message()
            .starts_with("something went wrong, please retry"),
        "{masked}"
    );

    let refused = client
        .poll_workflow_task_queue(poll_request())
        .await
        .unwrap_err();
    assert_eq!(
        (refused.code(), refused.message()),
        (Code::InvalidArgument, "Context timeout is not set.")
    );
    let refused = client
        .poll_workflow_task_queue(within(poll_request(), 1_900))
        .await
        .unwrap_err();
    assert_eq!(
        (refused.code(), refused.message()),
        (Code::FailedPrecondition, "Context timeout is too short."),
        "a worker goes on polling"
    );

    let token = |task_token: &[u8]| api::RespondWorkflowTaskFailedRequest {
        task_token: task_token.to_vec().into(),
        ..Default::default()
    };
    let refused = client
        .respond_workflow_task_failed(token(b""))
        .await
        .unwrap_err();
    assert_eq!(refused.message(), "Task token not set on request.");
    for (namespace, code) in [
        ("orders", Code::InvalidArgument),
        ("nobody", Code::NotFound),
    ] {
        let damaged = api::RespondWorkflowTaskFailedRequest {
            namespace: namespace.into(),
            ..token(&[1])
        };
        let refused = client.respond_workflow_task_failed(damaged).await;
        assert_eq!(refused.unwrap_err().code(), code, "{namespace}");
    }
    let foreign = proto_messages::meridian::history::v1::TaskToken {
        namespace_id: "32049b68-7872-4094-8e63-d0dd59896a83".into(),
        ..Default::default()
    };
    let foreign = api::RespondWorkflowTaskFailedRequest {
        namespace: "orders".into(),
        ..token(&prost::Message::encode_to_vec(&foreign))
    };
    let refused = client
        .respond_workflow_task_failed(foreign)
        .await
        .unwrap_err();
    assert_eq!(
        refused.message(),
        "Operation requested with a token from a different namespace."
    );

    let deprecate = api::DeprecateNamespaceRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    client.deprecate_namespace(deprecate).await.unwrap();
    let refused = client
        .start_workflow_execution(start_request("a"))
        .await
        .unwrap_err();
    assert!(status::decode_detail::<NamespaceInvalidStateFailure>(&refused).is_some());
    let text = west.node.metrics().text();
    let counted = "service_error_with_type{error_type=\"FailedPrecondition\",namespace=\"orders\",operation=\"StartWorkflowExecution\"";
    assert!(text.contains(counted), "{text}");
    stop([west, east]).await;
}

#[tokio::test]
async fn namespaces_and_clusters_are_told() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let list = api::ListNamespacesRequest {
        page_size: 1,
        ..Default::default()
    };
    let first = west
        .workflows()
        .list_namespaces(list.clone())
        .await
        .unwrap()
        .into_inner();
    let next = api::ListNamespacesRequest {
        next_page_token: first.next_page_token.clone(),
        ..list
    };
    let second = west
        .workflows()
        .list_namespaces(next)
        .await
        .unwrap()
        .into_inner();
    let name = |page: &api::ListNamespacesResponse| {
        page.namespaces[0]
            .namespace_info
            .as_ref()
            .unwrap()
            .name
            .clone()
    };
    assert_eq!(
        (name(&first), name(&second)),
        ("orders".into(), "temporal-system".into())
    );

    let again = api::RegisterNamespaceRequest {
        namespace: "orders".into(),
        workflow_execution_retention_period: Some(prost_types::Duration {
            seconds: 86_400,
            nanos: 0,
        }),
        ..Default::default()
    };
    let taken = west
        .workflows()
        .register_namespace(again)
        .await
        .unwrap_err();
    assert!(status::decode_detail::<NamespaceAlreadyExistsFailure>(&taken).is_some());

    let listed = west
        .operator()
        .list_clusters(operator::ListClustersRequest::default())
        .await;
    let names: Vec<_> = listed
        .unwrap()
        .into_inner()
        .clusters
        .into_iter()
        .map(|c| c.cluster_name)
        .collect();
    assert_eq!(names, ["east", "west"]);
    let remove = operator::RemoveRemoteClusterRequest {
        cluster_name: "east".into(),
    };
    let refused = west
        .operator()
        .remove_remote_cluster(remove)
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::FailedPrecondition);
    assert!(refused.message().contains("orders"));
    let itself = operator::AddOrUpdateRemoteClusterRequest {
        frontend_address: west.address.clone(),
        ..Default::default()
    };
    let refused = west
        .operator()
        .add_or_update_remote_cluster(itself)
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument);
    let nobody = operator::AddOrUpdateRemoteClusterRequest {
        frontend_address: "127.0.0.1:1".into(),
        ..Default::default()
    };
    let refused = west
        .operator()
        .add_or_update_remote_cluster(nobody)
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable);

    let described = east
        .admin()
        .describe_cluster(admin::DescribeClusterRequest::default())
        .await;
    let described = described.unwrap().into_inner();
    assert_eq!(
        (
            described.history_shard_count,
            described.initial_failover_version
        ),
        (4, 2)
    );
    assert!(
        described
            .membership_info
            .unwrap()
            .rings
            .iter()
            .any(|r| r.member_count == 1)
    );
    let list = api::ListWorkflowExecutionsRequest {
        namespace: "orders".into(),
        query: "WorkflowId ==".into(),
        ..Default::default()
    };
    let refused = west.workflows().list_workflow_executions(list).await;
    let refused = refused.unwrap_err();
    assert!(refused.message().starts_with("invalid query"), "{refused}");
    stop([west, east]).await;
}

#[tokio::test]
async fn with_too_much_in_flight_starts_are_refused_and_polls_and_completions_go_on() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let dynamic = DynamicConfig {
        path: folder.path().join("settings.yaml"),
        interval: Duration::from_secs(60),
    };
    std::fs::write(&dynamic.path, "system.maxInFlightRequests: [{ value: 1 }]").unwrap();
    let west = start("west", |config| config.dynamic = Some(dynamic)).await;
    let mut client = west.workflows();
    let request = api::RegisterNamespaceRequest {
        namespace: "orders".into(),
        workflow_execution_retention_period: Some(prost_types::Duration {
            seconds: 86_400,
            nanos: 0,
        }),
        ..Default::default()
    };
    client.register_namespace(request).await.unwrap();
    // Half of one place is none.
    let refused = client
        .start_workflow_execution(start_request("a"))
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    let failure: ResourceExhaustedFailure = status::decode_detail(&refused).unwrap();
    assert_eq!(failure.cause(), ResourceExhaustedCause::ConcurrentLimit);
    let completed = api::RespondActivityTaskCompletedByIdRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let answered = client
        .respond_activity_task_completed_by_id(completed)
        .await;
    let answered = answered.map_or_else(|status| status.code(), |_| Code::Ok);
    assert_ne!(answered, Code::ResourceExhausted);
    let mut poll = tokio::spawn({
        let mut client = client.clone();
        async move {
            client
                .poll_workflow_task_queue(within(poll_request(), 60_000))
                .await
        }
    });
    tokio::select! {
        ended = &mut poll => panic!("a poll was not parked: {ended:?}"),
        // What is refused ends without a pause in which it could be seen.
        () = west.wait_until_more(BEING_SERVED, 0.0) => {}
    }
    poll.abort();
    stop([west]).await;
}

#[tokio::test]
async fn where_starts_use_up_the_rate_what_workers_answer_is_taken() {
    simulate();
    let dir = tempfile::tempdir().unwrap();
    let dynamic = DynamicConfig {
        path: dir.path().join("dynamic.yaml"),
        interval: Duration::from_secs(60),
    };
    std::fs::write(&dynamic.path, "frontend.namespaceRPS: [{ value: 20 }]").unwrap();
    let west = start("west", |config| config.dynamic = Some(dynamic)).await;
    register(&west, "orders", &[]).await;
    let start = async |id: &str| {
        let mut client = west.workflows();
        let started = client.start_workflow_execution(start_request(id));
        started.await.map(drop).map_err(|refused| refused.code())
    };
    start("first").await.unwrap();
    let mut worker = west.workflows();
    let task = worker.poll_workflow_task_queue(within(poll_request(), 10_000));
    let task = task.await.unwrap().into_inner();
    assert!(!task.task_token.is_empty());
    // At once: one after the other, a busy machine might never reach the rate.
    let ids: Vec<_> = (0..200).map(|number| number.to_string()).collect();
    let starts = FuturesUnordered::from_iter(ids.iter().map(|id| start(id)));
    let refused = starts.any(async |started| started == Err(Code::ResourceExhausted));
    assert!(refused.await);
    let failed = api::RespondWorkflowTaskFailedRequest {
        namespace: "orders".into(),
        task_token: task.task_token,
        ..Default::default()
    };
    west.workflows()
        .respond_workflow_task_failed(failed)
        .await
        .unwrap();
    stop([west]).await;
}
