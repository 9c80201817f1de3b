//! One cluster. Its worker role does not run, so that news of namespaces travel when a test says so and runs stay
//! where they were started.

use std::{path::Path, time::Duration};

use cluster_rpc::{ChannelOptions, Channels, Security};
use cluster_runtime::Env;
use cluster_server::{
    Node, NodeStore, Role,
    config::{self, HttpConfig, NodeConfig},
};
use namespaces::rules::{Expected, HANDOVER_MAX, Transition, Update};
use proto_ids::ShardId;
use proto_messages::temporal::api::{
    command::v1::{Command, ScheduleActivityTaskCommandAttributes, command},
    common::v1::{ActivityType, WorkflowType},
    enums::v1::CommandType,
    operatorservice::v1 as operator,
    replication::v1::{ClusterReplicationConfig, NamespaceReplicationConfig},
    taskqueue::v1::TaskQueue,
    workflowservice::v1 as api,
};
use proto_replication::temporal::server::api::{
    adminservice::v1::GetNamespaceReplicationMessagesRequest,
    replication::v1::replication_task::Attributes,
};
use proto_services::temporal::{
    api::{
        operatorservice::v1::operator_service_client::OperatorServiceClient,
        workflowservice::v1::workflow_service_client::WorkflowServiceClient,
    },
    server::api::adminservice::v1::admin_service_client::AdminServiceClient,
};
use scenarios_sim::test_env::env;
use schema_store::{Store, memory::MemoryStore};
use tonic::transport::Channel;

/// Calls under way.
pub const BEING_SERVED: &str = "service_pending_requests";
/// The clusters, in the order of their failover versions.
const NAMES: [&str; 4] = ["west", "east", "north", "south"];
pub const SHARDS: i32 = 4;

pub struct Cluster {
    pub name: &'static str,
    pub address: String,
    pub node: Node,
    pub store: Store,
    pub channel: Channel,
}

/// A configuration whose ports the system chooses.
fn configuration(name: &str) -> NodeConfig {
    configuration_on(name, ":memory:")
}

pub fn configuration_on(name: &str, database: &str) -> NodeConfig {
    let version = 1 + NAMES.iter().position(|known| *known == name).unwrap();
    let text = format!(
        "
persistence:
  numHistoryShards: {SHARDS}
  datastores: {{ default: {{ sql: {{ pluginName: sqlite, databaseName: '{database}' }} }} }}
clusterMetadata:
  enableGlobalNamespace: true
  masterClusterName: west
  currentClusterName: {name}
  clusterInformation: {{ {name}: {{ enabled: true, initialFailoverVersion: {version} }} }}
"
    );
    let mut config = config::parse(&text, Path::new(name), &|_| None).unwrap();
    for at in config.roles.values_mut() {
        at.grpc.set_port(0);
        at.membership.set_port(0);
    }
    config.http = Some(HttpConfig {
        at: ([127, 0, 0, 1], 0).into(),
        headers: Vec::new(),
    });
    config
}

pub async fn start(name: &'static str, change: impl FnOnce(&mut NodeConfig)) -> Cluster {
    let mut config = configuration(name);
    change(&mut config);
    let roles = [Role::Frontend, Role::History, Role::Matching];
    serve(name, MemoryStore::new().store(), config, roles).await
}

/// The same on a store of the caller's.
pub async fn start_on(name: &'static str, store: Store) -> Cluster {
    let roles = [Role::Frontend, Role::History, Role::Matching];
    serve(name, store, configuration(name), roles).await
}

/// The same with the worker role, which does not wait to be told.
pub async fn start_with_worker(
    name: &'static str,
    change: impl FnOnce(&mut NodeConfig),
) -> Cluster {
    let mut config = configuration(name);
    change(&mut config);
    let roles = [Role::Frontend, Role::History, Role::Matching, Role::Worker];
    serve(name, MemoryStore::new().store(), config, roles).await
}

/// The same on a store of the caller's.
pub async fn start_with_worker_on(name: &'static str, store: Store) -> Cluster {
    let roles = [Role::Frontend, Role::History, Role::Matching, Role::Worker];
    serve(name, store, configuration(name), roles).await
}

/// The same with a changed configuration.
pub async fn start_configured_on(
    name: &'static str,
    store: Store,
    change: impl FnOnce(&mut NodeConfig),
) -> Cluster {
    start_configured_in(env(), name, store, change).await
}

/// The same with another clock or network.
pub async fn start_configured_in(
    env: Env,
    name: &'static str,
    store: Store,
    change: impl FnOnce(&mut NodeConfig),
) -> Cluster {
    let mut config = configuration(name);
    change(&mut config);
    serve_in(env, name, store, config, Role::ALL).await
}

/// A cluster that replicates, but cannot dispatch tasks.
pub async fn start_without_matching(name: &'static str) -> Cluster {
    let roles = [Role::Frontend, Role::History, Role::Worker];
    serve(name, MemoryStore::new().store(), configuration(name), roles).await
}

/// A history host, and a matching host that it calls over the network.
pub async fn start_with_remote_matching(name: &'static str) -> [Cluster; 2] {
    let mut config = configuration(name);
    config.membership.alone = false;
    let roles = [Role::Frontend, Role::History];
    let history = serve(name, MemoryStore::new().store(), config, roles).await;
    let matching = history.another_matching_host(|config| config.membership.alone = false);
    let matching = matching.await;
    [history, matching]
}

/// Stops the cluster and starts it on the same store with the worker role, at a new address.
pub async fn restart_with_worker(
    cluster: Cluster,
    change: impl FnOnce(&mut NodeConfig),
) -> Cluster {
    let (name, store) = (cluster.name, cluster.store.clone());
    stop([cluster]).await;
    let mut config = configuration(name);
    change(&mut config);
    let roles = [Role::Frontend, Role::History, Role::Matching, Role::Worker];
    serve(name, store, config, roles).await
}

async fn serve<const N: usize>(
    name: &'static str,
    store: Store,
    config: NodeConfig,
    roles: [Role; N],
) -> Cluster {
    serve_in(env(), name, store, config, roles).await
}

async fn serve_in<const N: usize>(
    env: Env,
    name: &'static str,
    store: Store,
    config: NodeConfig,
    roles: [Role; N],
) -> Cluster {
    let given = NodeStore::Given(store.clone());
    let node = Node::start(env, given, config, &roles.into()).await;
    let node = node.unwrap();
    let address = node.address(Role::Frontend).unwrap().to_string();
    Cluster {
        name,
        channel: channel(&address, Security::Plain),
        address,
        node,
        store,
    }
}

pub fn channel(to: &str, security: Security) -> Channel {
    let env = env();
    let options = ChannelOptions {
        is_simulated: env.is_simulated,
        ..ChannelOptions::between_clusters()
    };
    let channels = Channels::new(env.network, security, options);
    channels.get(to).unwrap()
}

/// Two clusters that know each other, with the global namespace `orders` active in `west`.
pub async fn pair(change: impl Fn(&mut NodeConfig)) -> (Cluster, Cluster) {
    let (west, east) = (start("west", &change).await, start("east", &change).await);
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    east.pull(&west).await;
    (west, east)
}

/// Stops them in good order; an error names who held on.
pub async fn stop(clusters: impl IntoIterator<Item = Cluster>) {
    let stopping = clusters.into_iter().map(|cluster| cluster.node.stop());
    for stopped in futures::future::join_all(stopping).await {
        stopped.unwrap();
    }
}

/// Waits for a condition.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let waits = async {
        // A check can cost more CPU than the work that it waits for, so long waits check less often.
        let mut pause = Duration::from_millis(10);
        while !holds().await {
            tokio::time::sleep(pause).await;
            pause = (pause * 3 / 2).min(Duration::from_millis(250));
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(30), waits).await;
    waited.unwrap_or_else(|_| panic!("never: {what}"));
}

/// Live settings that hold everywhere, in a file of the folder.
pub fn settings(folder: &Path, values: &[(&str, &str)]) -> Option<config::DynamicConfig> {
    let lines = values
        .iter()
        .map(|(key, value)| format!("{key}: [{{ value: {value} }}]\n"));
    let path = folder.join("live.yaml");
    std::fs::write(&path, lines.collect::<String>()).unwrap();
    Some(config::DynamicConfig {
        path,
        interval: Duration::from_secs(60),
    })
}

/// A namespace in these clusters, or a local one.
pub async fn register(cluster: &Cluster, namespace: &str, clusters: &[&str]) {
    let clusters = clusters.iter().map(|c| ClusterReplicationConfig {
        cluster_name: (*c).into(),
        ..Default::default()
    });
    let clusters: Vec<_> = clusters.collect();
    let request = api::RegisterNamespaceRequest {
        namespace: namespace.into(),
        workflow_execution_retention_period: Some(prost_types::Duration {
            seconds: 86_400,
            nanos: 0,
        }),
        is_global_namespace: !clusters.is_empty(),
        clusters,
        ..Default::default()
    };
    let registered = cluster.workflows().register_namespace(request).await;
    registered.unwrap();
}

impl Cluster {
    /// Stops it, and starts it again over its store.
    pub async fn restart(self, change: impl FnOnce(&mut NodeConfig)) -> Self {
        self.node.stop().await.unwrap();
        let mut config = configuration(self.name);
        change(&mut config);
        let roles = [Role::Frontend, Role::History, Role::Matching];
        serve(self.name, self.store, config, roles).await
    }

    /// A frontend of the same cluster in a process of its own, which hears by itself what others have changed.
    pub async fn another_frontend(&self) -> Self {
        let mut config = configuration(self.name);
        config.membership.alone = false;
        serve(self.name, self.store.clone(), config, [Role::Frontend]).await
    }

    /// One more matching host, with a frontend, for a cluster that is not alone.
    pub async fn another_matching_host(&self, change: impl FnOnce(&mut NodeConfig)) -> Self {
        let mut config = configuration(self.name);
        change(&mut config);
        serve(
            self.name,
            self.store.clone(),
            config,
            [Role::Frontend, Role::Matching],
        )
        .await
    }

    /// One more history host, with a frontend, for a cluster that is not alone.
    pub async fn another_history_host(&self) -> Self {
        let mut config = configuration(self.name);
        config.membership.alone = false;
        let roles = [Role::Frontend, Role::History];
        serve(self.name, self.store.clone(), config, roles).await
    }

    pub fn workflows(&self) -> WorkflowServiceClient {
        WorkflowServiceClient::new(self.channel.clone())
    }

    /// Starts a workflow, and takes its first task.
    pub async fn first_task(&self, workflow_id: &str) -> api::PollWorkflowTaskQueueResponse {
        let mut client = self.workflows();
        let started = client.start_workflow_execution(start_request(workflow_id));
        started.await.unwrap();
        let polled = client.poll_workflow_task_queue(within(poll_request(), 30_000));
        polled.await.unwrap().into_inner()
    }

    pub async fn describe(&self, workflow_id: &str) -> api::DescribeWorkflowExecutionResponse {
        let mut request = api::DescribeWorkflowExecutionRequest {
            namespace: "orders".into(),
            execution: None,
        };
        request.execution.get_or_insert_default().workflow_id = workflow_id.into();
        let described = self.workflows().describe_workflow_execution(request).await;
        described.unwrap().into_inner()
    }

    /// Waits until so many workflow tasks wait in the queue.
    pub async fn wait_for_backlog(&self, task_queue: Option<TaskQueue>, tasks: i64) {
        let request = api::DescribeTaskQueueRequest {
            namespace: "orders".into(),
            task_queue,
            report_stats: true,
            ..Default::default()
        };
        until("tasks wait", async || {
            let described = self.workflows().describe_task_queue(request.clone()).await;
            described
                .unwrap()
                .into_inner()
                .stats
                .unwrap()
                .approximate_backlog_count
                == tasks
        })
        .await;
    }

    pub fn operator(&self) -> OperatorServiceClient {
        OperatorServiceClient::new(self.channel.clone())
    }

    pub fn admin(&self) -> AdminServiceClient {
        AdminServiceClient::new(self.channel.clone())
    }

    pub async fn connect(&self, other: &Cluster) {
        self.connect_at(other.address.clone()).await;
    }

    pub async fn connect_at(&self, frontend_address: String) {
        let request = operator::AddOrUpdateRemoteClusterRequest {
            frontend_address,
            enable_remote_cluster_connection: true,
            enable_replication: true,
            ..Default::default()
        };
        self.operator()
            .add_or_update_remote_cluster(request)
            .await
            .unwrap();
    }

    /// Does the work of the worker role's puller.
    pub async fn pull(&self, from: &Cluster) {
        let request = GetNamespaceReplicationMessagesRequest {
            last_retrieved_message_id: -1,
            last_processed_message_id: -1,
            cluster_name: self.name.into(),
        };
        let answer = from
            .admin()
            .get_namespace_replication_messages(request)
            .await
            .unwrap();
        let (manager, source) = (self.node.manager(), from.name.into());
        for task in answer.into_inner().messages.unwrap().replication_tasks {
            let Some(Attributes::NamespaceTaskAttributes(attributes)) = &task.attributes else {
                panic!("{task:?}")
            };
            manager.merge(&source, attributes).await.unwrap();
        }
    }

    /// The ids of all runs that this very cluster has.
    pub async fn runs(&self) -> Vec<String> {
        let mut runs = Vec::new();
        for shard in (1..=SHARDS).map(ShardId::new) {
            let found = self.store.execution.run_list(shard, None, 100).await;
            runs.extend(found.unwrap().into_iter().map(|run| run.run_id.to_string()));
        }
        runs
    }

    /// A metric of the frontend, summed over its labels.
    pub fn metric(&self, name: &str) -> f64 {
        let text = self.node.metrics().text();
        let lines = text.lines().filter_map(|l| l.strip_prefix(name));
        let values = lines.filter(|l| l.starts_with('{') && !l.contains("\"history\""));
        values
            .filter_map(|l| l.rsplit(' ').next()?.parse::<f64>().ok())
            .sum()
    }

    /// Waits until a metric is more than it was.
    pub async fn wait_until_more(&self, name: &str, than: f64) {
        let waits = async {
            while self.metric(name) <= than {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(20), waits).await;
        waited.unwrap_or_else(|_| panic!("{name} stays {than}: {}", self.node.metrics().text()));
    }

    /// Makes a cluster the active one, as the stock command line does.
    pub async fn fail_over_to(&self, cluster: &str) {
        let replication_config = NamespaceReplicationConfig {
            active_cluster_name: cluster.into(),
            ..Default::default()
        };
        let request = api::UpdateNamespaceRequest {
            namespace: "orders".into(),
            replication_config: Some(replication_config),
            ..Default::default()
        };
        self.workflows().update_namespace(request).await.unwrap();
    }

    pub async fn hold(&self, hold: bool) {
        let transition = if hold {
            Transition::BeginHandover(HANDOVER_MAX)
        } else {
            Transition::EndHandover
        };
        let wanted = Update::of(transition, Expected::Any);
        let manager = self.node.manager();
        manager.update(&"orders".into(), wanted).await.unwrap();
    }
}

pub fn start_request(workflow_id: &str) -> api::StartWorkflowExecutionRequest {
    api::StartWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_id: workflow_id.into(),
        workflow_type: Some(WorkflowType {
            name: "Order".into(),
        }),
        task_queue: Some(TaskQueue {
            name: "orders".into(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// A request that the caller waits for as long as told.
pub fn within<T>(message: T, millis: u64) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(Duration::from_millis(millis));
    request
}

pub fn poll_request() -> api::PollWorkflowTaskQueueRequest {
    api::PollWorkflowTaskQueueRequest {
        namespace: "orders".into(),
        task_queue: Some(TaskQueue {
            name: "orders".into(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// The command for an activity with this id and type.
pub fn activity(name: &str) -> Command {
    let attributes = ScheduleActivityTaskCommandAttributes {
        activity_id: name.into(),
        activity_type: Some(ActivityType { name: name.into() }),
        task_queue: poll_request().task_queue,
        start_to_close_timeout: Duration::from_secs(60).try_into().ok(),
        ..Default::default()
    };
    Command {
        command_type: CommandType::ScheduleActivityTask.into(),
        attributes: Some(command::Attributes::ScheduleActivityTaskCommandAttributes(
            attributes,
        )),
        ..Default::default()
    }
}
