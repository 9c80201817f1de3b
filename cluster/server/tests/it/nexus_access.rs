//! Who may complete a Nexus operation through `temporal://system`, and which headers workers see.

use bytes::Bytes;
use cluster_nexus::token::{self, CallbackToken};
use cluster_rpc::web::WebClient;
use cluster_runtime::network::SystemNetwork;
use namespaces::{KeyRequest, Namespace, rules::EndpointChange};
use proto_messages::temporal::api::{
    command::v1::{Command, ScheduleNexusOperationCommandAttributes, command::Attributes},
    common::v1::{Callback, WorkflowExecution, callback},
    enums::v1::{CallbackState, CommandType},
    namespace::v1::UpdateNamespaceInfo,
    nexus::v1::{self as nexus, endpoint_target},
    taskqueue::v1::TaskQueue,
    update::v1 as update,
    workflowservice::v1::{self as api, execute_multi_operation_request as multi},
};
use proto_messages::{
    Wire, meridian::record::v1::KeptEndpoints,
    temporal::server::api::enums::v1::DeadLetterQueueType,
};
use proto_replication::temporal::server::api::{
    adminservice::v1 as admin,
    replication::v1::{NamespaceTaskAttributes, ReplicationTask, replication_task},
};
use tempfile::TempDir;
use tonic::{Code, Request};

use crate::{
    authorization::{Issuer, options},
    cluster::{
        Cluster, poll_request, register, settings, start, start_request, stop, until, within,
    },
};

/// A request with this bearer token.
pub fn by<T>(bearer: &str, message: T) -> Request<T> {
    let mut request = within(message, 30_000);
    request
        .metadata_mut()
        .insert("authorization", bearer.parse().unwrap());
    request
}

/// Callers are in `orders`. `bank` and `shop` are targets of endpoints, and `guest` is not.
struct Site {
    cluster: Cluster,
    issuer: Issuer,
    _folder: TempDir,
}

fn execution(id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: id.into(),
        run_id: String::new(),
    })
}

fn callbacks(token: &CallbackToken) -> Vec<Callback> {
    let nexus = callback::Nexus {
        url: "temporal://system".into(),
        header: [(token::HEADER.to_uppercase(), token.write())].into(),
    };
    vec![Callback {
        variant: Some(callback::Variant::Nexus(nexus)),
        ..Default::default()
    }]
}

impl Site {
    async fn new(live: &[(&str, &str)]) -> Self {
        let (issuer, folder) = (Issuer::new(), tempfile::tempdir().unwrap());
        let dynamic = settings(folder.path(), live);
        let cluster = start("west", |config| config.dynamic = dynamic.clone()).await;
        for namespace in ["orders", "bank", "shop", "guest"] {
            register(&cluster, namespace, &[]).await;
        }
        for name in ["bank", "shop"] {
            let worker = endpoint_target::Worker {
                namespace: name.into(),
                task_queue: "q".into(),
            };
            let create = EndpointChange::Create(nexus::EndpointSpec {
                name: name.into(),
                description: None,
                target: Some(nexus::EndpointTarget {
                    variant: Some(endpoint_target::Variant::Worker(worker)),
                }),
            });
            cluster
                .node
                .manager()
                .change_endpoint(name, &create)
                .await
                .unwrap();
        }
        let restarted = cluster.restart(|config| {
            config.dynamic = dynamic;
            config.authorization = Some(options(&issuer, folder.path()));
        });
        Self {
            cluster: restarted.await,
            issuer,
            _folder: folder,
        }
    }

    fn root<T>(&self, message: T) -> Request<T> {
        by(&self.issuer.with(&["temporal-system:admin"]), message)
    }

    async fn nexus_request(&self) -> nexus::Request {
        let poll = api::PollNexusTaskQueueRequest {
            namespace: "bank".into(),
            task_queue: Some(TaskQueue {
                name: "q".into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let task = self
            .cluster
            .workflows()
            .poll_nexus_task_queue(self.root(poll))
            .await;
        task.unwrap().into_inner().request.unwrap()
    }

    /// Schedules an operation on `bank`, and returns the request that its handler receives.
    async fn schedule(&self, headers: &[(&str, &str)]) -> (nexus::Request, CallbackToken) {
        let mut client = self.cluster.workflows();
        client
            .start_workflow_execution(self.root(start_request("caller")))
            .await
            .unwrap();
        let task = client
            .poll_workflow_task_queue(self.root(poll_request()))
            .await;
        let operation = ScheduleNexusOperationCommandAttributes {
            endpoint: "bank".into(),
            service: "s".into(),
            operation: "pay".into(),
            nexus_header: headers
                .iter()
                .map(|(k, v)| ((*k).into(), (*v).into()))
                .collect(),
            ..Default::default()
        };
        let completion = api::RespondWorkflowTaskCompletedRequest {
            task_token: task.unwrap().into_inner().task_token,
            commands: vec![Command {
                command_type: CommandType::ScheduleNexusOperation.into(),
                attributes: Some(Attributes::ScheduleNexusOperationCommandAttributes(
                    operation,
                )),
                ..Default::default()
            }],
            ..Default::default()
        };
        client
            .respond_workflow_task_completed(self.root(completion))
            .await
            .unwrap();
        let request = self.nexus_request().await;
        let Some(nexus::request::Variant::StartOperation(start)) = &request.variant else {
            panic!("{request:?}");
        };
        let token = CallbackToken::read(&start.callback_header[token::HEADER]).unwrap();
        (request, token)
    }

    async fn describe(&self, namespace: &str, id: &str) -> api::DescribeWorkflowExecutionResponse {
        let request = self.root(api::DescribeWorkflowExecutionRequest {
            namespace: namespace.into(),
            execution: execution(id),
        });
        let described = self
            .cluster
            .workflows()
            .describe_workflow_execution(request)
            .await;
        described.unwrap().into_inner()
    }

    /// Runs a workflow with the token in a callback, and returns the callback's final state.
    async fn call_back(
        &self,
        namespace: &str,
        also: &str,
        token: &CallbackToken,
    ) -> Result<CallbackState, Code> {
        let bearer = self.issuer.with(&[&format!("{namespace}:write"), also]);
        let start = api::StartWorkflowExecutionRequest {
            namespace: namespace.into(),
            completion_callbacks: callbacks(token),
            ..start_request("handler")
        };
        let mut client = self.cluster.workflows();
        let started = client.start_workflow_execution(by(&bearer, start)).await;
        started.map_err(|status| status.code())?;
        let end = api::TerminateWorkflowExecutionRequest {
            namespace: namespace.into(),
            workflow_execution: execution("handler"),
            ..Default::default()
        };
        client
            .terminate_workflow_execution(by(&bearer, end))
            .await
            .unwrap();
        let state = async || self.describe(namespace, "handler").await.callbacks[0].state();
        until("the callback ends", async || {
            matches!(
                state().await,
                CallbackState::Succeeded | CallbackState::Failed
            )
        })
        .await;
        Ok(state().await)
    }

    async fn change_keys(&self, permission: &str, request: KeyRequest) -> Result<(), Code> {
        let update = api::UpdateNamespaceRequest {
            namespace: "orders".into(),
            update_info: Some(UpdateNamespaceInfo {
                data: request.to_data(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let update = by(&self.issuer.with(&[permission]), update);
        let updated = self.cluster.workflows().update_namespace(update).await;
        updated.map(drop).map_err(|status| status.code())
    }

    async fn pending(&self) -> usize {
        self.describe("orders", "caller")
            .await
            .pending_nexus_operations
            .len()
    }
}

#[tokio::test]
async fn a_reader_cannot_complete_an_operation_but_its_handler_can() {
    let site = Site::new(&[]).await;
    let (_, token) = site.schedule(&[]).await;
    let unsigned = CallbackToken {
        signature: None,
        ..token.clone()
    };
    let mut readdressed = token.clone();
    readdressed.signature.as_mut().unwrap().handler_namespace = "shop".into();
    for (namespace, token, expected) in [
        ("guest", &unsigned, Err(Code::PermissionDenied)),
        ("guest", &token, Err(Code::PermissionDenied)),
        ("shop", &token, Err(Code::PermissionDenied)),
        ("shop", &readdressed, Ok(CallbackState::Failed)),
        ("bank", &unsigned, Ok(CallbackState::Failed)),
    ] {
        let ended = site
            .call_back(namespace, "temporal-system:read", token)
            .await;
        assert_eq!(
            (ended, site.pending().await),
            (expected, 1),
            "{namespace} {token:?}"
        );
    }
    let ended = site.call_back("bank", "bank:read", &token).await;
    assert_eq!(
        (ended, site.pending().await),
        (Ok(CallbackState::Succeeded), 0)
    );
    stop([site.cluster]).await;
}

#[tokio::test]
async fn a_writer_of_the_callers_namespace_may_attach_the_callback_anywhere() {
    let site = Site::new(&[]).await;
    let (_, token) = site.schedule(&[]).await;
    let ended = site.call_back("guest", "orders:write", &token).await;
    assert_eq!(
        (ended, site.pending().await),
        (Ok(CallbackState::Succeeded), 0)
    );
    stop([site.cluster]).await;
}

#[tokio::test]
async fn unsigned_tokens_of_format_level_2_work_only_for_handlers() {
    let site = Site::new(&[("system.maxFormatLevel", "2")]).await;
    let (_, token) = site.schedule(&[]).await;
    assert!(token.signature.is_none() && !token.requires_signature());
    let ended = site.call_back("guest", "orders:read", &token).await;
    assert_eq!(ended, Err(Code::PermissionDenied));
    let ended = site.call_back("bank", "bank:read", &token).await;
    assert_eq!(
        (ended, site.pending().await),
        (Ok(CallbackState::Succeeded), 0)
    );
    stop([site.cluster]).await;
}

#[tokio::test]
async fn an_operation_completes_after_release_0_2_0_dropped_its_key() {
    let site = Site::new(&[]).await;
    let (_, token) = site.schedule(&[]).await;
    assert!(token.signature.is_some());
    let (node, store) = (&site.cluster.node, &site.cluster.store.namespace);
    let orders = node.manager().get(&"orders".into()).await.unwrap();
    let version = store.namespace_version().await.unwrap();
    let rewritten = Namespace {
        callback_keys: Default::default(),
        notification_version: version,
        ..Namespace::clone(&orders)
    };
    let written = store.namespace_update(rewritten.to_record(), version, None);
    written.await.unwrap();
    node.registry().refresh().await.unwrap();
    node.manager().create_missing_callback_keys().await.unwrap();
    let keys = &node.registry().by_id(&orders.id).unwrap().callback_keys;
    assert!(!keys.is_empty() && *keys != orders.callback_keys);

    let ended = site.call_back("guest", "orders:read", &token).await;
    assert_eq!(ended, Err(Code::PermissionDenied));
    let ended = site.call_back("bank", "bank:read", &token).await;
    assert_eq!(
        (ended, site.pending().await),
        (Ok(CallbackState::Succeeded), 0)
    );
    stop([site.cluster]).await;
}

#[tokio::test]
async fn a_token_outlives_a_rotation_of_its_key() {
    let site = Site::new(&[]).await;
    let (_, token) = site.schedule(&[]).await;
    let by_tenant = site.change_keys("orders:admin", KeyRequest::Rotate).await;
    assert_eq!(by_tenant, Err(Code::PermissionDenied));
    let admin = "temporal-system:admin";
    let too_early = site.change_keys(admin, KeyRequest::Retire).await;
    assert_eq!(too_early, Err(Code::FailedPrecondition));
    site.change_keys(admin, KeyRequest::Rotate).await.unwrap();

    let ended = site.call_back("bank", "bank:read", &token).await;
    assert_eq!(
        (ended, site.pending().await),
        (Ok(CallbackState::Succeeded), 0)
    );
    stop([site.cluster]).await;
}

#[tokio::test]
async fn a_retired_key_completes_neither_old_nor_new_operations() {
    for is_scheduled_before in [true, false] {
        let site = Site::new(&[]).await;
        let orders = site.cluster.node.manager().get(&"orders".into()).await;
        let old_key = orders.unwrap().signing_key().unwrap().clone();
        let mut token = None;
        if is_scheduled_before {
            token = Some(site.schedule(&[]).await.1);
        }
        for request in [KeyRequest::Rotate, KeyRequest::Retire, KeyRequest::Rotate] {
            site.change_keys("temporal-system:admin", request)
                .await
                .unwrap();
        }
        let token = match token {
            Some(token) => token,
            None => site.schedule(&[]).await.1,
        };

        let mut forged = token.clone();
        forged.sign(&old_key, "bank");
        let unsigned = CallbackToken {
            signature: None,
            ..token.clone()
        };
        for rejected in [forged, unsigned] {
            let ended = site.call_back("bank", "bank:read", &rejected).await;
            assert_eq!(
                (ended, site.pending().await),
                (Ok(CallbackState::Failed), 1)
            );
        }
        if !is_scheduled_before {
            let ended = site.call_back("bank", "bank:read", &token).await;
            assert_eq!(
                (ended, site.pending().await),
                (Ok(CallbackState::Succeeded), 0)
            );
        }
        stop([site.cluster]).await;
    }
}

#[tokio::test]
async fn a_setting_accepts_the_unsigned_tokens_of_a_rollback() {
    let site = Site::new(&[("system.acceptUnsignedCallbackTokens", "true")]).await;
    let (_, mut token) = site.schedule(&[]).await;
    assert!(token.signature.take().is_some());
    let ended = site.call_back("bank", "bank:read", &token).await;
    assert_eq!(
        (ended, site.pending().await),
        (Ok(CallbackState::Succeeded), 0)
    );
    stop([site.cluster]).await;
}

#[tokio::test]
async fn admin_tools_receive_no_keys_of_local_namespaces_or_dead_letters() {
    let cluster = start("west", |_| {}).await;
    register(&cluster, "orders", &[]).await;
    let orders = cluster.node.manager().get(&"orders".into()).await.unwrap();
    assert!(!orders.callback_keys.is_empty());
    let attributes = Some(admin::get_namespace_request::Attributes::Namespace(
        "orders".into(),
    ));
    let described = cluster
        .admin()
        .get_namespace(admin::GetNamespaceRequest { attributes })
        .await;
    let no_keys = Some(KeptEndpoints::default());
    assert_eq!(described.unwrap().into_inner().nexus_endpoints, no_keys);

    let message = |nexus_endpoints| {
        let namespace = NamespaceTaskAttributes {
            nexus_endpoints,
            ..Default::default()
        };
        Some(replication_task::Attributes::NamespaceTaskAttributes(
            namespace,
        ))
    };
    let task = ReplicationTask {
        attributes: message(Some(KeptEndpoints {
            callback_keys: orders.callback_keys.as_slice().to_vec(),
            ..Default::default()
        })),
        ..Default::default()
    };
    let queue = replication_peer::dlq::NAMESPACE_DEAD_LETTERS;
    cluster
        .store
        .queue
        .queue_enqueue(queue, task.to_wire())
        .await
        .unwrap();
    let request = admin::GetDlqMessagesRequest {
        r#type: DeadLetterQueueType::Namespace.into(),
        ..Default::default()
    };
    let page = cluster.admin().get_dlq_messages(request).await.unwrap();
    assert_eq!(
        page.get_ref().replication_tasks[0].attributes,
        message(no_keys)
    );
    stop([cluster]).await;
}

#[tokio::test]
async fn updates_and_multi_operations_authorize_their_callbacks() {
    let site = Site::new(&[("history.enableUpdateCallbacks", "true")]).await;
    let (_, token) = site.schedule(&[]).await;
    let start = |completion_callbacks| api::StartWorkflowExecutionRequest {
        namespace: "guest".into(),
        completion_callbacks,
        ..start_request("mine")
    };
    let update = |completion_callbacks| api::UpdateWorkflowExecutionRequest {
        namespace: "guest".into(),
        workflow_execution: execution("mine"),
        request: Some(update::Request {
            meta: Some(update::Meta::default()),
            input: Some(update::Input {
                name: "u".into(),
                ..Default::default()
            }),
            request_id: "r".into(),
            completion_callbacks,
            ..Default::default()
        }),
        ..Default::default()
    };
    let (mut client, guest) = (site.cluster.workflows(), site.issuer.with(&["guest:write"]));
    let alone = client
        .update_workflow_execution(by(&guest, update(callbacks(&token))))
        .await;
    assert_eq!(alone.unwrap_err().code(), Code::PermissionDenied);
    for (of_start, of_update) in [(callbacks(&token), vec![]), (vec![], callbacks(&token))] {
        let operations = [
            multi::operation::Operation::StartWorkflow(start(of_start)),
            multi::operation::Operation::UpdateWorkflow(update(of_update)),
        ];
        let operations = operations.map(|operation| multi::Operation {
            operation: Some(operation),
        });
        let both = api::ExecuteMultiOperationRequest {
            namespace: "guest".into(),
            operations: operations.into(),
            ..Default::default()
        };
        let both = client.execute_multi_operation(by(&guest, both)).await;
        assert_eq!(both.unwrap_err().code(), Code::PermissionDenied);
    }
    stop([site.cluster]).await;
}

#[tokio::test]
async fn workers_see_neither_credentials_nor_blacklisted_headers() {
    let site = Site::new(&[("frontend.nexusRequestHeadersBlacklist", "['x-internal-*']")]).await;
    let bearer = site.issuer.with(&["bank:write"]);
    let headers = [
        ("authorization", bearer.as_str()),
        ("authorization-extras", "secret"),
        ("x-internal-id", "secret"),
        ("tenant", "7"),
    ];
    let address = site.cluster.node.http_address().unwrap();
    let post = http::Request::post(format!(
        "http://{address}/nexus/endpoints/bank/services/s/pay"
    ));
    let post = headers
        .iter()
        .fold(post, |post, (name, value)| post.header(*name, *value));
    let web = WebClient::new(SystemNetwork::shared());
    let over_http = tokio::select! {
        response = web.call(post.body(Bytes::new()).unwrap()) => panic!("{response:?}"),
        request = site.nexus_request() => request,
    };
    let (of_workflow, _) = site.schedule(&headers).await;
    for request in [over_http, of_workflow] {
        let names = headers.iter().map(|(name, _)| *name);
        let seen: Vec<_> = names
            .filter(|name| request.header.contains_key(*name))
            .collect();
        assert_eq!(seen, ["tenant"]);
    }
    stop([site.cluster]).await;
}
