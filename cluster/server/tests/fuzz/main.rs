//! Whatever comes in, no part of the server panics, nobody is told of an inner error for a mistake of his own, the server goes
//! on serving, and its memory comes back to what it was.
//!
//! Inputs are made from a seed: `MERIDIAN_FUZZ_INPUTS` says how many (a few thousand by default), `MERIDIAN_FUZZ_SEED` from
//! which. What answers say becomes part of later requests. So a seed leads to the same inputs in a simulation, where a finding
//! can be had again; on the machine, which adds SQL and threads, it leads to like inputs.

mod calls;
mod dice;
#[path = "../it/impostor.rs"]
mod impostor;
mod make;
mod nexus;
mod parsers;
mod stream;
mod texts;
mod wire;

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::LazyLock,
    time::Duration,
};

use cluster_rpc::{ChannelOptions, Channels, Security};
use cluster_runtime::{
    Env, SharedNetwork,
    network::SystemNetwork,
    telemetry::{LogFormat, init_logs},
};
use cluster_server::{Node, NodeStore, Role, config};
use parking_lot::Mutex;
use prost_reflect::DescriptorPool;
use proto_messages::temporal::api::{
    common::v1::{WorkflowExecution, WorkflowType},
    replication::v1::ClusterReplicationConfig,
    taskqueue::v1::TaskQueue,
    workflowservice::v1 as api,
};
use proto_services::temporal::api::workflowservice::v1::workflow_service_client::WorkflowServiceClient;
use scenarios_sim::{ServerPlan, Simulation};
use tonic::{Code, Status, transport::Channel};

/// Inputs when the environment does not say how many.
const INPUTS: usize = 2_000;
/// By how much the process may be larger at the end than after the first part: caches fill, and the allocator keeps some.
const GROWTH_MB_MAX: usize = 150;

/// Memory and panics are the process's, so its tests take turns.
static ALONE: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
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

    fn assert_none(&self) {
        for (kind, (count, input)) in &*self.wrong.lock() {
            println!("{count} x {kind}\n    {input:.2000}");
        }
        assert!(self.wrong.lock().is_empty(), "see above");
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
    DescriptorPool::decode(proto_failover::DESCRIPTORS).expect("descriptors")
}

fn from_environment(name: &str, otherwise: usize) -> usize {
    let given = std::env::var(name).ok();
    given.map_or(otherwise, |text| text.parse().expect("a number"))
}

/// A figure of this process's memory: `VmRSS:` is resident now, and `VmHWM:` is its peak.
fn status_mb(field: &str) -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|l| l.strip_prefix(field));
    let kilobytes = line.and_then(|l| l.trim().strip_suffix(" kB")?.parse::<usize>().ok());
    kilobytes.unwrap_or(0) / 1024
}

/// Writes the server's configuration into the folder.
fn configure(dir: &Path) -> PathBuf {
    let (file, settings) = (dir.join("west.yaml"), dir.join("settings.yaml"));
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
dynamicConfigClient: {{ filepath: '{}', pollInterval: 60s }}
",
        dir.join("west.db").display(),
        settings.display()
    );
    std::fs::write(&file, text).expect("a configuration");
    std::fs::write(
        &settings,
        "frontend.exposeInternalErrors: [{ value: true }]\nfrontend.WorkflowPauseEnabled: [{ value: true }]\n\
         worker.protectedNamespaces: [{ value: [orders, shared] }]\n\
         system.visibilityDisableOrderByClause: [{ value: false }]\n\
         frontend.workflowRulesAPIsEnabled: [{ value: true }]\n\
         history.enableWorkflowTaskCompletionPagination: [{ value: true }]\n\
         history.ReplicationTaskProcessorErrorRetryMaxAttempts: [{ value: 3 }]\n",
    )
    .expect("settings");
    file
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

async fn start_on_sqlite(folder: &Path) -> Node {
    let mut config = config::load(&configure(folder)).expect("a configuration");
    for at in config.roles.values_mut() {
        at.grpc.set_port(0);
        at.membership.set_port(0);
    }
    let roles = Role::ALL.into_iter().collect();
    let west = Node::start(Env::system(), NodeStore::Configured, config, &roles).await;
    west.expect("starts")
}

#[tokio::test]
#[ignore = "slow"]
async fn no_input_breaks_a_parser() {
    let _alone = ALONE.lock().await;
    let (seed, findings) = (seed(), Findings::default());
    let count = from_environment("MERIDIAN_FUZZ_INPUTS", INPUTS) / 4;
    println!("{count} inputs for each parser from seed {seed}");
    parsers::parsers(seed, count, &findings).await;
    findings.assert_none();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn no_input_breaks_a_server_on_sqlite() {
    let _alone = ALONE.lock().await;
    let folder = tempfile::tempdir().expect("a folder");
    let west = start_on_sqlite(folder.path()).await;
    let address = west.address(Role::Frontend).expect("a frontend");
    let options = ChannelOptions::between_clusters();
    feed(SystemNetwork::shared(), &address.to_string(), options).await;
    west.stop().await.expect("stops in good order");
    nothing_has_panicked();
}

#[test]
fn no_input_breaks_a_simulated_server() {
    let _alone = ALONE.blocking_lock();
    let folder = tempfile::tempdir().expect("a folder");
    let plan = ServerPlan {
        name: "west".into(),
        config: configure(folder.path()),
        services: Vec::new(),
    };
    let fed = scenarios_sim::run(seed(), async {
        let trace = std::env::var_os("MERIDIAN_FUZZ_TRACE").map(PathBuf::from);
        let simulation = Simulation::new(seed(), trace.as_deref()).expect("a trace");
        let mut west = simulation.server(plan, &simulation.disk());
        west.start().expect("starts");
        while west.metrics().is_none() {
            assert!(west.is_running(), "{}", west.last_words());
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let options = ChannelOptions {
            is_simulated: true,
            ..ChannelOptions::between_clusters()
        };
        feed(simulation.outside(), "127.0.0.1:7233", options).await;
        println!("{:x?}", simulation.trace());
        west.stop(Duration::from_secs(60)).await
    });
    fed.expect("a runtime").expect("stops in good order");
    nothing_has_panicked();
}

fn nothing_has_panicked() {
    // Not under the lock, which the hook takes when this fails.
    let panics = PANICS.lock().clone();
    assert!(panics.is_empty(), "{panics:#?}");
}

fn seed() -> u64 {
    from_environment("MERIDIAN_FUZZ_SEED", 1) as u64
}

/// Gives all kinds of input to the frontend at this address.
async fn feed(network: SharedNetwork, address: &str, options: ChannelOptions) {
    std::panic::set_hook(Box::new(|panic| {
        eprintln!("{panic}\n{}", std::backtrace::Backtrace::force_capture());
        PANICS.lock().push(panic.to_string());
    }));
    if let Ok(filter) = std::env::var("RUST_LOG") {
        // The other test may have done it.
        let _ = init_logs(LogFormat::Pretty, &filter);
    }
    let inputs = from_environment("MERIDIAN_FUZZ_INPUTS", INPUTS);
    let (seed, findings) = (seed(), Findings::default());
    let channels = Channels::new(network.clone(), Security::Plain, options);
    let to = channels.get(address).expect("a channel");
    register(&to, "orders", &[]).await;
    register(&to, "spare", &[]).await;

    // Caches fill in the first part.
    calls::calls(&to, "orders", seed, inputs / 4, &findings).await;
    stream::stream(&network, &to, seed, inputs / 8, &findings).await;
    let before = status_mb("VmRSS:");
    calls::calls(&to, "orders", seed + 1, inputs / 2, &findings).await;
    texts::texts(seed, inputs / 8, &findings);
    nexus::messages(seed, inputs / 8);
    serves(&to).await;
    let after = status_mb("VmRSS:");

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
    findings.assert_none();
    assert!(
        after <= before + GROWTH_MB_MAX,
        "{before} MB grew to {after}"
    );
}
