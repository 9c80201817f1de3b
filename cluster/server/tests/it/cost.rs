//! The work for one replicated workflow, and of an idle pair. In simulated time, these counts do not
//! depend on the machine.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use proto_messages::temporal::api::{
    command::v1::{Command, command::Attributes},
    enums::v1::{CommandType, TaskQueueKind},
    taskqueue::v1::{StickyExecutionAttributes, TaskQueue},
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::simulate;
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Observer, Part, observed},
};
use tokio::time::sleep;

use crate::cluster::{
    Cluster, SHARDS, activity, poll_request, register, start_request, start_with_worker,
    start_with_worker_on, within,
};

/// Longer than every timeout of the workflow.
const SETTLED: Duration = Duration::from_secs(90);

#[derive(Debug, PartialEq)]
struct Cost {
    transactions: u64,
    history_rows: u64,
    outbox_rows: u64,
    timer_rows: u64,
    visibility_rows: u64,
    task_attempts: u64,
}

pub fn sum(cluster: &Cluster, metric: &str, label: &str) -> u64 {
    let text = cluster.node.metrics().text();
    let lines = text
        .lines()
        .filter(|line| line.split(['{', ' ']).next() == Some(metric) && line.contains(label));
    lines
        .map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
        .sum()
}

fn cost(cluster: &Cluster) -> Cost {
    let rows = |kind| {
        sum(
            cluster,
            "meridian_commit_rows_total",
            &format!("kind=\"{kind}\""),
        )
    };
    Cost {
        transactions: sum(cluster, "meridian_commit_updates_total", ""),
        history_rows: rows("history"),
        outbox_rows: rows("outbox"),
        timer_rows: rows("timer"),
        visibility_rows: sum(cluster, "meridian_visibility_writes_total", ""),
        task_attempts: sum(cluster, "task_requests", ""),
    }
}

/// Runs a workflow with one activity, as a worker with a sticky queue does. Each task takes `step`.
async fn run_workflow(cluster: &Cluster, id: &str, step: Duration) {
    let sticky = TaskQueue {
        name: "sticky".into(),
        kind: TaskQueueKind::Sticky.into(),
        normal_name: "orders".into(),
    };
    let workflow_task = async |task_queue, command| {
        let mut client = cluster.workflows();
        let poll = api::PollWorkflowTaskQueueRequest {
            task_queue,
            ..poll_request()
        };
        let task = client
            .poll_workflow_task_queue(within(poll, 20_000))
            .await
            .unwrap()
            .into_inner();
        sleep(step).await;
        let completion = api::RespondWorkflowTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: task.task_token,
            commands: vec![command],
            sticky_attributes: Some(StickyExecutionAttributes {
                worker_task_queue: Some(sticky.clone()),
                schedule_to_start_timeout: Duration::from_secs(10).try_into().ok(),
            }),
            ..Default::default()
        };
        client
            .respond_workflow_task_completed(completion)
            .await
            .unwrap();
    };
    let activity_task = async {
        let mut client = cluster.workflows();
        let poll = api::PollActivityTaskQueueRequest {
            namespace: "orders".into(),
            task_queue: poll_request().task_queue,
            ..Default::default()
        };
        let task = client
            .poll_activity_task_queue(within(poll, 20_000))
            .await
            .unwrap()
            .into_inner();
        sleep(step).await;
        let completion = api::RespondActivityTaskCompletedRequest {
            namespace: "orders".into(),
            task_token: task.task_token,
            ..Default::default()
        };
        client
            .respond_activity_task_completed(completion)
            .await
            .unwrap();
    };
    let complete = Command {
        command_type: CommandType::CompleteWorkflowExecution.into(),
        attributes: Some(Attributes::CompleteWorkflowExecutionCommandAttributes(
            Default::default(),
        )),
        ..Default::default()
    };
    let start = async {
        sleep(step).await;
        cluster
            .workflows()
            .start_workflow_execution(start_request(id))
            .await
            .unwrap();
    };
    tokio::join!(
        workflow_task(poll_request().task_queue, activity("pay")),
        activity_task,
        workflow_task(Some(sticky.clone()), complete),
        start,
    );
}

#[tokio::test]
async fn a_workflow_with_one_activity() {
    simulate();
    let west = start_with_worker("west", |_| ()).await;
    let east = start_with_worker("east", |_| ()).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    sleep(Duration::from_secs(10)).await;

    run_workflow(&west, "a", Duration::from_millis(50)).await;
    sleep(SETTLED).await;

    let active = Cost {
        transactions: 4,
        history_rows: 4,
        outbox_rows: 4,
        timer_rows: 1,
        // The start, the worker's build id and the close.
        visibility_rows: 3,
        task_attempts: 4,
    };
    let standby = Cost {
        task_attempts: 7,
        ..active
    };
    assert_eq!([cost(&west), cost(&east)], [active, standby]);
}

async fn synchronous_pair() -> [Cluster; 2] {
    simulate();
    let west = start_with_worker("west", |_| ()).await;
    let east = start_with_worker("east", |_| ()).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    crate::failovers::expect(&west, 0, "namespace update --durability sync").await;
    sleep(Duration::from_secs(10)).await;
    [west, east]
}

#[tokio::test]
async fn a_synchronous_workflow_needs_no_further_write() {
    let [west, east] = synchronous_pair().await;

    run_workflow(&west, "a", Duration::from_millis(50)).await;
    sleep(SETTLED).await;

    assert_eq!([&west, &east].map(|it| cost(it).transactions), [4, 4]);
}

/// Both clusters, the client and the simulated network run on the test's thread, and all count. So do
/// about 700 allocations of debug assertions.
#[test]
fn the_allocations_of_a_synchronous_workflow() {
    const WORKFLOWS: u64 = 30;
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().unwrap();
    let [west, _east] = &runtime.block_on(synchronous_pair());
    let run_workflows = async |round: &str| {
        for n in 0..WORKFLOWS {
            run_workflow(west, &format!("{round}-{n}"), Duration::ZERO).await;
        }
    };
    // Opens the connections, loads the queues and grows the buffers.
    runtime.block_on(run_workflows("first"));

    let counted = allocation_counter::measure(|| runtime.block_on(run_workflows("second")));

    let allocations = counted.count_total / WORKFLOWS;
    let kilobytes = counted.bytes_total / WORKFLOWS / 1_000;
    assert!(
        allocations <= 4_000 && kilobytes <= 2_600,
        "{allocations} allocations of {kilobytes} kB"
    );
}

#[tokio::test]
async fn a_new_owner_reads_the_timers_of_an_empty_shard_four_times() {
    simulate();
    let calls = Arc::new(StoreCalls::default());
    let store = observed(MemoryStore::new().store(), calls.clone());
    let _west = start_with_worker_on("west", store).await;
    // Simulated time. A wait for the expected count would miss any further read.
    sleep(Duration::from_secs(1)).await;

    assert_eq!(calls.0.lock().unwrap()["GetTimerTasks"], 4 * SHARDS as u64);
}

#[tokio::test]
async fn a_busy_standby_stores_a_short_workflow_once() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let always = crate::cluster::settings(
        folder.path(),
        &[("history.replicationCollectionMinRate", "0")],
    );
    let west = start_with_worker("west", |config| config.dynamic = always).await;
    let east = start_with_worker("east", |_| ()).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    sleep(Duration::from_secs(10)).await;

    run_workflow(&west, "a", Duration::from_millis(50)).await;
    sleep(SETTLED).await;

    let once = Cost {
        transactions: 1,
        history_rows: 1,
        outbox_rows: 1,
        timer_rows: 1,
        visibility_rows: 1,
        task_attempts: 1,
    };
    assert_eq!(cost(&east), once);
}

#[tokio::test]
async fn the_timeouts_of_finished_tasks_leave_memory_before_they_are_due() {
    simulate();
    let west = start_with_worker("west", |_| ()).await;
    register(&west, "orders", &["west"]).await;
    // Each arms four timeouts.
    for n in 0..300 {
        run_workflow(&west, &n.to_string(), Duration::from_millis(1)).await;
    }
    sleep(Duration::from_secs(1)).await;
    let armed = sum(&west, "meridian_queue_waiting", "\"armed\"");
    assert!((1..600).contains(&armed), "{armed}");
}

/// The calls of stores, by operation.
#[derive(Default)]
struct StoreCalls(Mutex<BTreeMap<&'static str, u64>>);

impl Observer for StoreCalls {
    fn called(&self, _: Part, operation: &'static str, _: Duration, _: Option<Failure>) {
        *self.0.lock().unwrap().entry(operation).or_default() += 1;
    }
}

async fn idle_pair(calls: &Arc<StoreCalls>) -> [Cluster; 2] {
    simulate();
    let store = || observed(MemoryStore::new().store(), calls.clone());
    let west = start_with_worker_on("west", store()).await;
    let east = start_with_worker_on("east", store()).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    sleep(Duration::from_secs(30)).await;
    [west, east]
}

#[tokio::test]
async fn a_minute_of_an_idle_pair() {
    let calls = Arc::default();
    let pair = idle_pair(&calls).await;
    let requests = || {
        pair.iter()
            .map(|cluster| sum(cluster, "service_requests", ""))
            .sum::<u64>()
    };
    calls.0.lock().unwrap().clear();
    let before = requests();
    sleep(Duration::from_secs(60)).await;

    let calls = calls.0.lock().unwrap();
    let store_calls: u64 = calls.values().sum();
    // The network's delays decide whether the last round of a loop falls within the minute.
    let requests = requests() - before;
    assert!((50..=64).contains(&requests), "{requests} requests");
    assert!(
        (2_250..=2_350).contains(&store_calls),
        "{store_calls}: {calls:#?}"
    );
}

#[tokio::test]
async fn an_idle_pair_replicates_and_acknowledges_a_namespace_within_a_second() {
    let [west, east] = idle_pair(&Arc::default()).await;
    for name in ["a", "b", "c"] {
        register(&west, name, &["west", "east"]).await;
        sleep(Duration::from_secs(1)).await;
        let copy = east
            .store
            .namespace
            .namespace_get_by_name(&name.into())
            .await;
        assert!(copy.unwrap().is_some(), "{name}");
        let unacknowledged = west.store.queue.queue_read(namespaces::QUEUE, 0, 1).await;
        assert_eq!(unacknowledged.unwrap(), []);
    }
}
