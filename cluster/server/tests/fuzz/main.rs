//! Whatever comes in, no part of the server panics, nobody is told of an inner error for a mistake of his own, the server goes
//! on serving, and its memory comes back to what it was.
//!
//! Inputs are made from a seed: `MERIDIAN_FUZZ_INPUTS` says how many (a few thousand by default), `MERIDIAN_FUZZ_SEED` from
//! which. What answers say becomes part of later requests, so that a seed leads to like inputs, not to the same.

mod calls;
mod dice;
#[path = "../it/impostor.rs"]
mod impostor;
mod make;
mod stream;
mod texts;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, LazyLock},
    time::Duration,
};

use cluster_rpc::{ChannelOptions, Channels, Security};
use cluster_runtime::{
    Env,
    network::SystemNetwork,
    telemetry::{LogFormat, init_logs},
};
use cluster_server::{
    Node, NodeStore, Role,
    config::{self, DynamicConfig},
};
use parking_lot::Mutex;
use prost_reflect::DescriptorPool;
use proto_messages::temporal::api::{
    common::v1::{WorkflowExecution, WorkflowType},
    replication::v1::ClusterReplicationConfig,
    taskqueue::v1::TaskQueue,
    workflowservice::v1 as api,
};
use proto_services::temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient;
use tonic::{Code, Status, transport::Channel};

/// Inputs when the environment does not say how many.
const INPUTS: usize = 2_000;
/// By how much the process may be larger at the end than after the first part: caches fill, and the allocator keeps some.
const GROWTH_MB_MAX: usize = 150;

static PANICS: LazyLock<Mutex<Vec<String>>> = LazyLock::new(Mutex::default);

/// What went wrong, each kind with the first input that led to it; and what RPCs answered.
#[derive(Default)]
pub struct Findings {
    wrong: Mutex<BTreeMap<String, (usize, String)>>,
    answers: Mutex<BTreeMap<String, BTreeMap<String, usize>>>,
    texts: Mutex<BTreeMap<String, usize>>,
}

impl Findings {
    /// Notes that something went wrong.
    pub fn add(&self, kind: &str, input: &str) {
        let kind: String = kind.chars().take(300).collect();
        let mut all = self.wrong.lock();
        let (count, _) = all.entry(kind).or_insert_with(|| (0, input.to_owned()));
        *count += 1;
    }

    /// Counts an answer.
    pub fn count(&self, path: &str, answer: &Status) {
        let mut answers = self.answers.lock();
        let of_path = answers.entry(path.to_owned()).or_default();
        *of_path.entry(format!("{:?}", answer.code())).or_default() += 1;
        let text: String = answer.message().chars().take(60).collect();
        let (_, name) = path.rsplit_once('/').unwrap_or_default();
        *self
            .texts
            .lock()
            .entry(format!("{name}: {text}"))
            .or_default() += 1;
    }
}

/// All messages and services.
pub fn descriptors() -> DescriptorPool {
    DescriptorPool::decode(proto_messages::DESCRIPTORS).expect("descriptors")
}

fn from_environment(name: &str, otherwise: usize) -> usize {
    let given = std::env::var(name).ok();
    given.map_or(otherwise, |text| text.parse().expect("a number"))
}

/// The memory of this process that is in use.
fn resident_mb() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|l| l.strip_prefix("VmRSS:"));
    let kilobytes = line.and_then(|l| l.trim().strip_suffix(" kB")?.parse::<usize>().ok());
    kilobytes.unwrap_or(0) / 1024
}

async fn start(dir: &Path) -> (Node, Channel) {
    let text = format!(
        "
persistence:
  numHistoryShards: 1
  datastores: {{ default: {{ sql: {{ pluginName: sqlite, databaseName: '{}' }} }} }}
clusterMetadata:
  enableGlobalNamespace: true
  masterClusterName: west
  currentClusterName: west
  clusterInformation: {{ west: {{ enabled: true, initialFailoverVersion: 1 }} }}
",
        dir.join("west.db").display()
    );
    let mut config = config::parse(&text, Path::new("west"), &|_| None).expect("a configuration");
    for at in config.roles.values_mut() {
        at.grpc.set_port(0);
        at.membership.set_port(0);
    }
    let settings = dir.join("settings.yaml");
    std::fs::write(
        &settings,
        "frontend.exposeInternalErrors: [{ value: true }]\nfrontend.WorkflowPauseEnabled: [{ value: true }]\n\
         worker.protectedNamespaces: [{ value: [orders, shared] }]\n\
         frontend.workflowRulesAPIsEnabled: [{ value: true }]\n\
         history.enableWorkflowTaskCompletionPagination: [{ value: true }]\n\
         history.ReplicationTaskProcessorErrorRetryMaxAttempts: [{ value: 3 }]\n",
    )
    .expect("settings");
    config.dynamic = Some(DynamicConfig {
        path: settings,
        interval: Duration::from_secs(60),
    });
    let roles = Role::ALL.into_iter().collect();
    let node = Node::start(Env::system(), NodeStore::Configured, config, &roles).await;
    let node = node.expect("starts");
    let address = node
        .address(Role::Frontend)
        .expect("a frontend")
        .to_string();
    let options = ChannelOptions::between_clusters();
    let channels = Channels::new(SystemNetwork::shared(), Security::Plain, options);
    let channel = channels.get(address).expect("a channel");
    (node, channel)
}

async fn register(to: &Channel, namespace: &str, clusters: &[&str]) {
    let clusters: Vec<_> = clusters
        .iter()
        .map(|name| ClusterReplicationConfig {
            cluster_name: (*name).into(),
            ..Default::default()
        })
        .collect();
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
    let registered = WorkflowServiceClient::new(to.clone())
        .register_namespace(request)
        .await;
    registered.expect("registers");
}

/// Starts a workflow and reads it back.
async fn serves(to: &Channel) {
    let mut client = WorkflowServiceClient::new(to.clone());
    let request = api::StartWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_id: "after all".into(),
        workflow_type: Some(Default::default()),
        ..Default::default()
    };
    let refused = client
        .start_workflow_execution(request.clone())
        .await
        .expect_err("has no type");
    assert_eq!(refused.code(), Code::InvalidArgument, "{refused}");
    let request = api::StartWorkflowExecutionRequest {
        workflow_type: Some(WorkflowType {
            name: "Order".into(),
        }),
        task_queue: Some(TaskQueue {
            name: "after".into(),
            ..Default::default()
        }),
        ..request
    };
    let started = client
        .start_workflow_execution(request)
        .await
        .expect("starts")
        .into_inner();
    let wanted = api::GetWorkflowExecutionHistoryRequest {
        namespace: "orders".into(),
        execution: Some(WorkflowExecution {
            workflow_id: "after all".into(),
            run_id: started.run_id,
        }),
        ..Default::default()
    };
    let history = client
        .get_workflow_execution_history(wanted)
        .await
        .expect("reads");
    let events = history.into_inner().history.unwrap_or_default().events;
    assert_eq!(events.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_input_breaks_the_server() {
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}");
        PANICS.lock().push(panic.to_string());
    }));
    if let Ok(filter) = std::env::var("RUST_LOG") {
        init_logs(LogFormat::Pretty, &filter).expect("logs");
    }
    let inputs = from_environment("MERIDIAN_FUZZ_INPUTS", INPUTS);
    let seed = from_environment("MERIDIAN_FUZZ_SEED", 1) as u64;
    let (folder, findings) = (
        tempfile::tempdir().expect("a folder"),
        Arc::new(Findings::default()),
    );
    let (west, to) = start(folder.path()).await;
    register(&to, "orders", &[]).await;
    register(&to, "spare", &[]).await;

    // Caches fill in the first part.
    calls::calls(&to, "orders", seed, inputs / 4, &findings).await;
    stream::stream(&to, seed, inputs / 8, &findings).await;
    let before = resident_mb();
    calls::calls(&to, "orders", seed + 1, inputs / 2, &findings).await;
    texts::texts(seed, inputs / 8, &findings);
    serves(&to).await;
    let after = resident_mb();
    west.stop().await.expect("stops in good order");

    println!("{inputs} inputs from seed {seed}: {before} MB before, {after} MB after");
    for (path, answers) in &*findings.answers.lock() {
        println!("{path}: {answers:?}");
    }
    for (text, count) in findings
        .texts
        .lock()
        .iter()
        .filter(|(_, count)| **count > inputs / 500)
    {
        println!("{count} x {text}");
    }
    for (kind, (count, input)) in &*findings.wrong.lock() {
        println!("{count} x {kind}\n    {input:.2000}");
    }
    assert!(findings.wrong.lock().is_empty(), "see above");
    assert!(PANICS.lock().is_empty(), "{:#?}", PANICS.lock());
    assert!(
        after <= before + GROWTH_MB_MAX,
        "{before} MB grew to {after}"
    );
}
