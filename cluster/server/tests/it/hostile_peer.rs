//! hostile-peer: somebody has the key of another cluster. Over mutual TLS he may do what replication needs in namespaces that
//! this cluster shares, and nothing else; what he sends stops nothing.

use std::{path::Path, sync::Arc, time::Duration};

use certs::{
    Store,
    issue::{Leaf, issue},
};
use cluster_authorization::Options;
use cluster_rpc::Security;
use cluster_runtime::Tasks;
use cluster_server::Role;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, Value};
use proto_failover::meridian::failover::v1::GetClusterFactsRequest;
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_messages::{
    Wire,
    meridian::{
        history::v1::{QueryToken, TaskToken},
        nexus::v1::DispatchNexusTaskRequest,
    },
    temporal::{
        api::{
            common::v1::{DataBlob, WorkflowExecution, WorkflowType},
            enums::v1::{EncodingType, EventType, NamespaceState},
            failure::v1::Failure,
            history::v1::{
                History, HistoryEvent, WorkflowExecutionSignaledEventAttributes,
                WorkflowExecutionStartedEventAttributes, history_event::Attributes as Event,
            },
            namespace::v1::{NamespaceConfig, NamespaceInfo},
            operatorservice::v1 as operator,
            replication::v1::{ClusterReplicationConfig, NamespaceReplicationConfig},
            taskqueue::v1::TaskQueue,
            workflowservice::v1 as api,
        },
        server::api::{
            enums::v1::{NamespaceOperation, ReplicationTaskType, TaskType},
            history::v1::VersionHistoryItem,
            persistence::v1::ReplicationTaskInfo,
        },
    },
};
use proto_replication::temporal::server::api::{
    adminservice::{
        v1 as admin,
        v1::{
            get_namespace_request::Attributes as By,
            stream_workflow_replication_messages_request::Attributes as Ack,
        },
    },
    replication::v1::{
        HistoryTaskAttributes, NamespaceTaskAttributes, ReplicationTask, SyncReplicationState,
        replication_task::Attributes,
    },
};
use proto_rpcs::{ADMIN_SERVICE, Access, NEXUS_SERVICE, Rpc, Scope, WORKFLOW_SERVICE};
use proto_services::{
    Caller,
    meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient,
    temporal::{
        api::{
            operatorservice::v1::operator_service_client::OperatorServiceClient,
            workflowservice::v1::workflow_service_client::WorkflowServiceClient,
        },
        server::api::adminservice::v1::admin_service_client::AdminServiceClient,
    },
};
use tonic::{Code, Request, Status, transport::Channel};

use crate::{
    audit::stored,
    authorization::{FOR_READERS, Issuer, call, not_refused_of_unserved, options, paths, served},
    cluster::{Cluster, register, start, start_request, start_with_worker, stop, until},
    impostor::Impostor,
    peers::{channel, operators, secured, start_with},
};

const REFUSED: &str = "meridian_cluster_calls_refused_total";
const RUN: &str = "0b7e2b30-4c9c-4f6a-9a6c-d4c1a5b0e001";

/// The id of a namespace.
async fn id_of(cluster: &Cluster, namespace: &str) -> String {
    let manager = cluster.node.manager();
    manager.get(&namespace.into()).await.unwrap().id.to_string()
}

/// A blob of replication's own form.
fn blob(message: &impl Wire) -> Option<DataBlob> {
    Some(DataBlob {
        encoding_type: EncodingType::Proto3 as i32,
        data: message.to_wire(),
    })
}

fn added(category_id: i32, namespace_id: &str) -> admin::AddTasksRequest {
    let raw = ReplicationTaskInfo {
        namespace_id: namespace_id.into(),
        workflow_id: "order".into(),
        run_id: RUN.into(),
        task_type: TaskType::ReplicationSyncWorkflowState as i32,
        ..Default::default()
    };
    admin::AddTasksRequest {
        shard_id: 1,
        tasks: vec![admin::add_tasks_request::Task {
            category_id,
            blob: blob(&raw),
        }],
    }
}

/// A request that is about this namespace, and says so in every way that it can.
fn about(descriptors: &DescriptorPool, path: &str, name: &str, id: &str, cluster: &str) -> Vec<u8> {
    if path.ends_with("/AddTasks") {
        return added(3, id).to_wire().to_vec();
    }
    if path.ends_with("/CopyOperation") {
        let mut request = proto_failover::meridian::failover::v1::CopyOperationRequest::default();
        let operation = request.operation.get_or_insert_default();
        (operation.namespace_id, operation.coordinator) = (id.into(), cluster.into());
        return request.encode_to_vec();
    }
    if path.ends_with("/RequestSwitchover") {
        let mut request =
            proto_failover::meridian::failover::v1::RequestSwitchoverRequest::default();
        request.switchover.get_or_insert_default().to_cluster = cluster.into();
        request.namespace_id = id.into();
        return request.encode_to_vec();
    }
    if path.ends_with("/MergeNamespace") {
        let mut request = proto_failover::meridian::failover::v1::MergeNamespaceRequest::default();
        request.record.get_or_insert_default().id = id.into();
        request.cluster_name = cluster.into();
        return request.encode_to_vec();
    }
    if path.ends_with("/GetNamespace") {
        let attributes = Some(By::Id(id.into()));
        return admin::GetNamespaceRequest { attributes }.to_wire().to_vec();
    }
    let (service, method) = path[1..].split_once('/').unwrap();
    let service = descriptors.get_service_by_name(service).unwrap();
    let method = service.methods().find(|m| m.name() == method).unwrap();
    let mut request = DynamicMessage::new(method.input());
    let pulls = [
        "GetNamespaceReplicationMessages",
        "GetAuditReplicationEntries",
        "GetWriteProgress",
        "CopyLedgerEntries",
        "DiscardUnconfirmed",
        "GetDelivery",
        "GetStreams",
        "CompareNamespaces",
        "SurveyCluster",
        "Tally",
    ]
    .contains(&method.name());
    for (field, value) in [
        ("namespace", name),
        ("namespace_id", id),
        ("cluster_name", cluster),
    ] {
        if request.get_field_by_name(field).is_some() && (field != "cluster_name" || pulls) {
            request.set_field_by_name(field, Value::String(value.into()));
        }
    }
    if request.get_field_by_name("task_token").is_some() {
        let token = match method.name() {
            "RespondQueryTaskCompleted" => QueryToken {
                namespace_id: id.into(),
                ..Default::default()
            }
            .encode_to_vec(),
            _ => TaskToken {
                namespace_id: id.into(),
                ..Default::default()
            }
            .encode_to_vec(),
        };
        request.set_field_by_name("task_token", Value::Bytes(token.into()));
    }
    request.encode_to_vec()
}

/// What another cluster may call, with nothing but its certificate or its token.
fn is_for_clusters(path: &str, rpc: &Rpc, shares: bool, is_authorized: bool) -> bool {
    let (service, method) = path[1..].split_once('/').unwrap();
    match (method, service == ADMIN_SERVICE.name) {
        ("GetAuditReplicationEntries" | "GetWriteProgress" | "Tally", _) => true,
        ("CompareNamespaces" | "SurveyCluster", _) => true,
        ("CompareRuns" | "GetHistoryDigests" | "GetNamespaceView" | "GetHandoff", _) => shares,
        ("GetVerification" | "GetClusterFacts" | "CopyOperation" | "DiscardUnconfirmed", _) => {
            shares
        }
        ("CopyLedgerEntries" | "GetDelivery" | "GetStreams" | "RequestSwitchover", _) => shares,
        ("MergeNamespace", _) => shares,
        // An operator's command that is passed on.
        ("GetReplicationStatus", _) => !is_authorized,
        ("ListUnreplicated" | "CheckCompleteness" | "Switchover" | "Verify", _) => {
            shares && !is_authorized
        }
        ("GetSystemInfo", false) | ("DescribeCluster", true) => true,
        // It is told why they are refused.
        ("GetReplicationMessages" | "GetDLQReplicationMessages", true) => true,
        // They name the cluster, and no namespace.
        ("StreamWorkflowReplicationMessages" | "GetNamespaceReplicationMessages", true) => true,
        (
            "GetNamespace"
            | "GetWorkflowExecutionRawHistoryV2"
            | "GetWorkflowExecutionRawHistory"
            | "SyncWorkflowState"
            | "AddTasks"
            | "ReapplyEvents"
            | "DescribeMutableState",
            true,
        )
        | ("DescribeNamespace", false) => shares,
        // A client's call that is passed on; with an authorization it brings the client's token.
        _ => {
            let of_clients = [WORKFLOW_SERVICE.name, NEXUS_SERVICE.name].contains(&service)
                && rpc.scope == Scope::Namespace;
            of_clients && rpc.access != Access::Admin && shares && !is_authorized
        }
    }
}

#[tokio::test]
async fn every_rpc_knows_the_certificates_and_tokens_of_clusters() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let descriptors = DescriptorPool::decode(proto_failover::DESCRIPTORS).unwrap();
    let issuer = Issuer::new();
    let both = Options {
        certificates: operators().certificates,
        ..options(&issuer, dir)
    };
    for authorization in [None, Some(both)] {
        let is_authorized = authorization.is_some();
        let mut west = start_with(dir, "west", authorization.clone()).await;
        let east = start_with(dir, "east", authorization.clone()).await;
        let north = start_with(dir, "north", authorization).await;
        west.channel = channel(issue(dir, &Leaf::new("operator")).unwrap().mutual(), &west).await;
        west.connect(&east).await;
        west.connect(&north).await;
        register(&west, "orders", &["west", "east"]).await;
        let id = id_of(&west, "orders").await;
        let mut wrong = Vec::new();
        // The cluster's own certificate comes last: without an authorization it may do everything, and does.
        let by_token = [("east", "somebody"), ("north", "somebody")]
            .into_iter()
            .filter(|_| is_authorized);
        for (who, holder) in by_token.chain(["east", "north", "west"].map(|who| (who, who))) {
            let to = channel(issue(dir, &Leaf::new(holder)).unwrap().mutual(), &west).await;
            let token = (who != holder).then(|| issuer.with(&[&format!("{who}:replicate")]));
            let (counted, mut refused) = (west.metric(REFUSED), 0.0);
            for (path, rpc) in served(&descriptors) {
                let request = about(&descriptors, &path, "orders", &id, who);
                let is_allowed = match who {
                    "west" if is_authorized => {
                        ["GetSystemInfo", "DescribeCluster"].contains(&rpc.name)
                    }
                    "west" => true,
                    _ => is_for_clusters(&path, rpc, who == "east", is_authorized),
                };
                let answer = call(&to, &path, token.as_deref(), &request).await;
                // The deprecated versioning RPCs return this code to callers that were admitted.
                let is_denied = answer.code() == Code::PermissionDenied
                    && !answer.message().starts_with("Worker versioning v0.");
                if is_denied == is_allowed {
                    wrong.push(format!(
                        "{who} as {holder}, {path}, authorized {is_authorized}: {answer:?}"
                    ));
                }
                refused += f64::from(answer.code() == Code::PermissionDenied && who != "west");
            }
            assert_eq!(west.metric(REFUSED) - counted, refused, "{who} as {holder}");
            wrong.extend(not_refused_of_unserved(&to, token.as_deref()).await);
        }
        assert!(wrong.is_empty(), "{}:\n{}", wrong.len(), wrong.join("\n"));
        until("the audit log names the cluster", async || {
            let told = stored(&west.store).await;
            told.iter()
                .any(|e| e.who == "cluster east" && e.result.starts_with("refused"))
        })
        .await;
        stop([west, east, north]).await;
    }
}

#[tokio::test]
async fn a_read_role_gives_a_cluster_nothing_beyond_its_own_link() {
    let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
    let dir = folder.path();
    let descriptors = DescriptorPool::decode(proto_failover::DESCRIPTORS).unwrap();
    let mut certificates = operators().certificates;
    certificates.push(cluster_authorization::CertificateRule::new(
        "east".parse().unwrap(),
        vec!["temporal-system:read".to_owned()],
    ));
    let authorization = Some(Options {
        certificates,
        ..options(&issuer, dir)
    });
    let mut west = start_with(dir, "west", authorization.clone()).await;
    let east = start_with(dir, "east", authorization).await;
    west.channel = channel(issue(dir, &Leaf::new("operator")).unwrap().mutual(), &west).await;
    west.connect(&east).await;
    register(&west, "orders", &["west", "east"]).await;
    let id = id_of(&west, "orders").await;
    let to = channel(issue(dir, &Leaf::new("east")).unwrap().mutual(), &west).await;
    let own_token = issuer.with(&["east:replicate", "temporal-system:read"]);
    let forwarded = issuer.with(&["temporal-system:read"]);
    for (path, rpc) in served(&descriptors) {
        if !FOR_READERS.contains(&path.rsplit('/').next().unwrap()) {
            continue;
        }
        let request = about(&descriptors, &path, "orders", &id, "east");
        let as_cluster = is_for_clusters(&path, rpc, true, true);
        for (token, is_allowed) in [
            (None, as_cluster),
            (Some(own_token.as_str()), as_cluster),
            (Some(forwarded.as_str()), true),
        ] {
            let response = call(&to, &path, token, &request).await;
            let is_denied = response.code() == Code::PermissionDenied;
            assert_eq!(is_denied, !is_allowed, "{path}: {response:?}");
        }
    }
    let mut third = Request::new(GetClusterFactsRequest {
        namespace: "orders".into(),
        is_target: false,
        ..Default::default()
    });
    third
        .metadata_mut()
        .insert("meridian-cluster", "east".parse().unwrap());
    let refused = FailoverServiceClient::new(to)
        .get_cluster_facts(third)
        .await;
    assert_eq!(refused.unwrap_err().code(), Code::PermissionDenied);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_cluster_calls_operations_for_its_workflows_where_it_shares_the_namespace() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let mut west = start_with(dir, "west", Some(operators())).await;
    let of = async |who| channel(issue(dir, &Leaf::new(who)).unwrap().mutual(), &west).await;
    let (as_east, as_north, as_nobody) = (of("east").await, of("north").await, of("nobody").await);
    west.channel = of("operator").await;
    let east = start_with(dir, "east", Some(operators())).await;
    let north = start_with(dir, "north", Some(operators())).await;
    west.connect(&east).await;
    west.connect(&north).await;
    register(&west, "orders", &["west", "east"]).await;
    let (own, passed_on) = (
        ("xdc-redirection", "false"),
        ("xdc-redirection-api", "true"),
    );
    for (to, headers, code) in [
        // It is let in, and names no task queue.
        (&as_east, &[own][..], Code::InvalidArgument),
        (&as_east, &[], Code::PermissionDenied),
        (&as_east, &[own, passed_on], Code::PermissionDenied),
        (&as_north, &[own], Code::PermissionDenied),
        (&as_nobody, &[own], Code::PermissionDenied),
    ] {
        let mut request = Request::new(DispatchNexusTaskRequest {
            namespace: "orders".into(),
            ..Default::default()
        });
        for (name, value) in headers {
            request.metadata_mut().insert(*name, value.parse().unwrap());
        }
        let refused = Caller::new(to.clone()).call(request).await.unwrap_err();
        assert_eq!(refused.code(), code, "{headers:?}: {refused:?}");
    }
    stop([west, east, north]).await;
}

/// All four have a certificate of the same CA; north is a cluster that was removed, or never added.
#[tokio::test]
async fn the_ports_between_services_are_for_the_cluster_itself() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let descriptors = DescriptorPool::decode(proto_failover::DESCRIPTORS).unwrap();
    let west = start("west", |config| {
        config.membership.alone = false;
        config.tls.internode = Some(secured(dir, "west").0);
    })
    .await;
    let east = start("east", |_| {}).await;
    west.connect(&east).await;
    for (role, service) in [
        (Role::History, "meridian.history.v1.HistoryService"),
        (
            Role::History,
            "meridian.replication.v1.ReplicationApplyService",
        ),
        (Role::History, ADMIN_SERVICE.name),
        (Role::Matching, "meridian.matching.v1.MatchingService"),
    ] {
        for who in ["east", "north", "operator", "west"] {
            let tls = Store::open(secured(dir, who).1).await.unwrap().client();
            let at = west.node.address(role).unwrap().to_string();
            let to = crate::cluster::channel(
                &at,
                Security::Tls {
                    tls,
                    server_name: None,
                },
            );
            for path in paths(&descriptors, service) {
                let answer = call(&to, &path, None, &[]).await;
                assert_eq!(
                    answer.code() == Code::PermissionDenied,
                    who != "west",
                    "{who}, {path}: {answer:?}"
                );
            }
        }
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn a_hostile_peer_reaches_nothing_that_it_does_not_share() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path();
    let west = start_with(dir, "west", None).await;
    let east = start_with(dir, "east", None).await;
    let north = start_with(dir, "north", None).await;
    west.connect(&east).await;
    west.connect(&north).await;
    register(&west, "orders", &["west", "east"]).await;
    register(&west, "stock", &["west", "north"]).await;
    register(&west, "mine", &[]).await;
    for namespace in ["orders", "stock", "mine"] {
        let request = api::StartWorkflowExecutionRequest {
            namespace: namespace.into(),
            ..start_request("order")
        };
        west.workflows()
            .start_workflow_execution(request)
            .await
            .unwrap();
    }
    let (stock, mine) = (id_of(&west, "stock").await, id_of(&west, "mine").await);
    let runs = west.runs().await;

    let as_east = channel(issue(dir, &Leaf::new("east")).unwrap().mutual(), &west).await;
    let mut workflows = WorkflowServiceClient::new(as_east.clone());
    let mut operator = OperatorServiceClient::new(as_east.clone());
    let mut admin = AdminServiceClient::new(as_east.clone());
    let mut extension = ReplicationExtensionServiceClient::new(as_east.clone());
    let execution = || {
        Some(WorkflowExecution {
            workflow_id: "order".into(),
            run_id: String::new(),
        })
    };
    macro_rules! refused {
        ($($client:ident.$method:ident($request:expr);)*) => {$(
            let answer = $client.$method(Request::new($request)).await.map(|_| ());
            let refused = answer.expect_err(stringify!($method));
            assert_eq!(refused.code(), Code::PermissionDenied, "{}: {refused}", stringify!($method));
        )*};
    }
    let active_in_east = |namespace: &str| api::UpdateNamespaceRequest {
        namespace: namespace.into(),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: "east".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let before = west.metric(REFUSED);
    refused! {
        // Delete and purge.
        operator.delete_namespace(operator::DeleteNamespaceRequest {
            namespace: "orders".into(),
            ..Default::default()
        });
        workflows.delete_workflow_execution(api::DeleteWorkflowExecutionRequest {
            namespace: "mine".into(),
            workflow_execution: execution(),
        });
        admin.delete_workflow_execution(admin::DeleteWorkflowExecutionRequest {
            namespace: "orders".into(),
            execution: execution(),
            ..Default::default()
        });
        admin.purge_dlq_messages(admin::PurgeDlqMessagesRequest::default());
        admin.purge_dlq_tasks(admin::PurgeDlqTasksRequest::default());
        admin.merge_dlq_tasks(admin::MergeDlqTasksRequest::default());
        // Put something into namespaces of others, or read them.
        admin.reapply_events(admin::ReapplyEventsRequest {
            namespace_id: mine.clone(),
            workflow_execution: execution(),
            ..Default::default()
        });
        admin.add_tasks(added(3, &stock));
        admin.add_tasks(added(1, &stock));
        admin.get_workflow_execution_raw_history_v2(admin::GetWorkflowExecutionRawHistoryV2Request {
            namespace_id: mine.clone(),
            execution: execution(),
            maximum_page_size: 10,
            ..Default::default()
        });
        extension.switchover(proto_replication::meridian::replication::v1::SwitchoverRequest {
            namespace: "stock".into(),
            to_cluster: "north".into(),
            ..Default::default()
        });
        // Take a namespace, or the cluster's place among others.
        workflows.update_namespace(active_in_east("orders"));
        workflows.update_namespace(active_in_east("stock"));
        operator.add_or_update_remote_cluster(operator::AddOrUpdateRemoteClusterRequest::default());
        admin.remove_remote_cluster(admin::RemoveRemoteClusterRequest {
            cluster_name: "north".into(),
        });
        // Be another cluster.
        admin.get_namespace_replication_messages(admin::GetNamespaceReplicationMessagesRequest {
            cluster_name: "north".into(),
            ..Default::default()
        });
        extension.tally(proto_replication::meridian::replication::v1::TallyRequest {
            cluster_name: "north".into(),
            ..Default::default()
        });
    }
    assert_eq!(west.metric(REFUSED) - before, 17.0);

    // Acknowledge what was never sent.
    let refused = admin
        .get_namespace_replication_messages(admin::GetNamespaceReplicationMessagesRequest {
            cluster_name: "east".into(),
            last_retrieved_message_id: 1 << 40,
            last_processed_message_id: 1 << 40,
        })
        .await;
    assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    assert_eq!(
        acknowledge(&as_east, 1 << 40).await.unwrap_err().code(),
        Code::InvalidArgument
    );

    assert_eq!(west.runs().await, runs);
    for namespace in ["orders", "stock", "mine"] {
        let known = west.node.manager().get(&namespace.into()).await.unwrap();
        assert_eq!(known.active_cluster.as_str(), "west");
    }
    stop([west, east, north]).await;
}

/// Opens a stream as `east` and acknowledges this at once.
async fn acknowledge(to: &Channel, mark: i64) -> Result<(), Status> {
    let state = SyncReplicationState {
        inclusive_low_watermark: mark,
        ..Default::default()
    };
    let ack = admin::StreamWorkflowReplicationMessagesRequest {
        attributes: Some(Ack::SyncReplicationState(state)),
        ..Default::default()
    };
    let acks = tokio_stream::StreamExt::chain(tokio_stream::iter([ack]), tokio_stream::pending());
    let mut request = Request::new(acks);
    for (key, value) in [
        ("temporal-client-cluster-id", "2"),
        ("temporal-client-shard-id", "1"),
        ("temporal-server-cluster-id", "1"),
        ("temporal-server-shard-id", "1"),
    ] {
        request.metadata_mut().insert(key, value.parse().unwrap());
    }
    let mut client = AdminServiceClient::new(to.clone());
    let mut sent = client
        .stream_workflow_replication_messages(request)
        .await?
        .into_inner();
    while sent.message().await?.is_some() {}
    Ok(())
}

/// Events of a run that this cluster is told of.
fn history(namespace_id: &str, version: i64, events: Vec<HistoryEvent>) -> ReplicationTask {
    let last = events.last().map_or(1, |event| event.event_id);
    let attributes = HistoryTaskAttributes {
        namespace_id: namespace_id.into(),
        workflow_id: "told".into(),
        run_id: RUN.into(),
        version_history_items: vec![VersionHistoryItem {
            event_id: last,
            version,
        }],
        events: blob(&History { events }),
        ..Default::default()
    };
    ReplicationTask {
        task_type: ReplicationTaskType::HistoryV2Task as i32,
        attributes: Some(Attributes::HistoryTaskAttributes(attributes)),
        visibility_time: Some(Default::default()),
        ..Default::default()
    }
}

fn event(event_id: i64, version: i64, kind: EventType, attributes: Event) -> HistoryEvent {
    HistoryEvent {
        event_id,
        version,
        event_time: Some(Default::default()),
        event_type: kind as i32,
        attributes: Some(attributes),
        ..Default::default()
    }
}

fn started(version: i64) -> HistoryEvent {
    let attributes = WorkflowExecutionStartedEventAttributes {
        workflow_type: Some(WorkflowType {
            name: "Order".into(),
        }),
        task_queue: Some(TaskQueue {
            name: "orders".into(),
            ..Default::default()
        }),
        original_execution_run_id: RUN.into(),
        first_execution_run_id: RUN.into(),
        attempt: 1,
        ..Default::default()
    };
    let attributes = Event::WorkflowExecutionStartedEventAttributes(Box::new(attributes));
    event(1, version, EventType::WorkflowExecutionStarted, attributes)
}

/// A namespace as `east` tells of it.
fn told(id: &str, name: &str, clusters: &[&str], version: i64) -> ReplicationTask {
    let clusters = clusters.iter().map(|name| ClusterReplicationConfig {
        cluster_name: (*name).into(),
        ..Default::default()
    });
    let attributes = NamespaceTaskAttributes {
        namespace_operation: NamespaceOperation::Update as i32,
        id: id.into(),
        info: Some(NamespaceInfo {
            name: name.into(),
            state: NamespaceState::Registered as i32,
            ..Default::default()
        }),
        config: Some(NamespaceConfig::default()),
        replication_config: Some(NamespaceReplicationConfig {
            active_cluster_name: "east".into(),
            clusters: clusters.collect(),
            ..Default::default()
        }),
        config_version: 1_000,
        failover_version: version,
        ..Default::default()
    };
    ReplicationTask {
        task_type: ReplicationTaskType::NamespaceTask as i32,
        attributes: Some(Attributes::NamespaceTaskAttributes(attributes)),
        ..Default::default()
    }
}

/// Starts `west`, which replicates with whoever has the key of `east`.
async fn with_impostor(dir: &Path) -> (Cluster, Arc<Impostor>, Tasks) {
    let (group, _) = secured(dir, "west");
    let mut west = start_with_worker("west", |config| {
        config.cluster.shards = 1;
        config.tls.frontend = Some(group.clone());
        config.tls.remotes = [("*".to_owned(), group)].into();
    })
    .await;
    west.channel = channel(issue(dir, &Leaf::new("operator")).unwrap().mutual(), &west).await;
    let (impostor, tasks) = (Arc::new(Impostor::default()), Tasks::new("impostor"));
    let east = Store::open(issue(dir, &Leaf::new("east")).unwrap().mutual()).await;
    let address = impostor
        .serve(
            &cluster_runtime::network::SystemNetwork::shared(),
            Some(east.unwrap().server()),
            &tasks,
        )
        .await;
    let request = operator::AddOrUpdateRemoteClusterRequest {
        frontend_address: address.to_string(),
        enable_remote_cluster_connection: true,
        enable_replication: true,
        ..Default::default()
    };
    west.operator()
        .add_or_update_remote_cluster(request)
        .await
        .unwrap();
    (west, impostor, tasks)
}

#[tokio::test]
async fn what_a_hostile_peer_sends_changes_nothing_of_others_and_stops_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (west, east, tasks) = with_impostor(folder.path()).await;
    register(&west, "orders", &["west", "east"]).await;
    register(&west, "mine", &[]).await;
    let (orders, mine) = (id_of(&west, "orders").await, id_of(&west, "mine").await);
    let kept = west.node.manager().get(&"mine".into()).await.unwrap();

    // Namespaces: a local one, the server's own, one in the name of west, and one without end.
    east.tell(told(&mine, "mine", &["west", "east"], 12));
    let system = namespaces::SYSTEM_NAMESPACE_ID;
    east.tell(told(system, "temporal-system", &["west", "east"], 12));
    east.tell(told(&orders, "orders", &["west", "east"], 11));
    east.tell(told(&orders, "orders", &["west", "east"], i64::MAX));
    east.tell(ReplicationTask::default());

    let signalled = WorkflowExecutionSignaledEventAttributes::default();
    let signalled = Event::WorkflowExecutionSignaledEventAttributes(signalled);
    let signalled = |id| {
        event(
            id,
            2,
            EventType::WorkflowExecutionSignaled,
            signalled.clone(),
        )
    };
    let mut deep = Failure::default();
    for _ in 0..90 {
        deep = Failure {
            cause: Some(Box::new(deep)),
            ..Default::default()
        };
    }
    let mut broken = history(&orders, 2, vec![started(2)]);
    if let Some(Attributes::HistoryTaskAttributes(told)) = &mut broken.attributes {
        told.events = Some(DataBlob {
            encoding_type: EncodingType::Proto3 as i32,
            data: deep.encode_to_vec().into(),
        });
    }
    east.send([
        // Into a local namespace, the server's own, and one that nobody knows.
        history(&mine, 2, vec![started(2)]),
        history(system, 2, vec![started(2)]),
        history(RUN, 2, vec![started(2)]),
        // In versions that are still to come, or no versions.
        history(&orders, 12, vec![started(12)]),
        history(&orders, -1, vec![started(-1)]),
        // Not histories.
        broken,
        history(&orders, 2, Vec::new()),
        history(&orders, 2, vec![HistoryEvent::default()]),
        history(&orders, 2, vec![signalled(i64::MAX)]),
        history(&orders, 2, vec![signalled(5), signalled(4)]),
        ReplicationTask::default(),
        ReplicationTask {
            task_type: i32::MAX,
            ..Default::default()
        },
    ]);
    east.all_taken(Duration::from_secs(30)).await;
    assert_eq!(west.runs().await, Vec::<String>::new());

    // It is a cluster of `orders` all the same: it may take that over, and what it tells then is applied.
    east.tell(told(&orders, "orders", &["west", "east"], 2));
    let taken_over = async {
        while west
            .node
            .manager()
            .get(&"orders".into())
            .await
            .unwrap()
            .failover_version
            .get()
            < 2
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), taken_over)
        .await
        .unwrap();
    east.send([history(&orders, 2, vec![started(2)])]);
    east.all_taken(Duration::from_secs(30)).await;
    assert_eq!(west.runs().await, [RUN]);
    let manager = west.node.manager();
    assert_eq!(manager.get(&"mine".into()).await.unwrap(), kept);
    stop([west]).await;
    assert!(tasks.shutdown(Duration::from_secs(5)).await);
}

/// The peer writes a history that signals into another namespace, and leaves it to this cluster to carry that out.
#[tokio::test]
async fn a_history_of_a_hostile_peer_reaches_no_namespace_that_it_does_not_share() {
    use proto_messages::temporal::api::history::v1::SignalExternalWorkflowExecutionInitiatedEventAttributes as Signal;

    let folder = tempfile::tempdir().unwrap();
    let (west, east, tasks) = with_impostor(folder.path()).await;
    register(&west, "orders", &["west", "east"]).await;
    register(&west, "mine", &[]).await;
    let victim = api::StartWorkflowExecutionRequest {
        namespace: "mine".into(),
        ..start_request("victim")
    };
    west.workflows()
        .start_workflow_execution(victim)
        .await
        .unwrap();
    let execution = |id: &str| {
        Some(WorkflowExecution {
            workflow_id: id.into(),
            run_id: String::new(),
        })
    };
    let signal = Event::SignalExternalWorkflowExecutionInitiatedEventAttributes(Signal {
        namespace_id: id_of(&west, "mine").await,
        workflow_execution: execution("victim"),
        signal_name: "pay".into(),
        ..Default::default()
    });
    let signal = event(
        2,
        2,
        EventType::SignalExternalWorkflowExecutionInitiated,
        signal,
    );
    west.fail_over_to("east").await;
    east.send([history(
        &id_of(&west, "orders").await,
        2,
        vec![started(2), signal],
    )]);
    east.all_taken(Duration::from_secs(30)).await;
    west.fail_over_to("west").await;
    let types_of = async |namespace: &str, id| {
        let request = api::GetWorkflowExecutionHistoryRequest {
            namespace: namespace.into(),
            execution: execution(id),
            ..Default::default()
        };
        let read = west
            .workflows()
            .get_workflow_execution_history(request)
            .await;
        let events = read.unwrap().into_inner().history.unwrap().events;
        events
            .iter()
            .map(HistoryEvent::event_type)
            .collect::<Vec<_>>()
    };
    until("the signal has ended", async || {
        types_of("orders", "told").await.len() > 2
    })
    .await;
    assert!(
        types_of("orders", "told")
            .await
            .contains(&EventType::SignalExternalWorkflowExecutionFailed)
    );
    assert!(
        !types_of("mine", "victim")
            .await
            .contains(&EventType::WorkflowExecutionSignaled)
    );
    stop([west]).await;
    assert!(tasks.shutdown(Duration::from_secs(5)).await);
}
