//! The workload of `meridian up --demo`: a worker on each cluster, and a client that starts a few
//! workflows a second. Both retry, so they outlast the start, failovers and a killed cluster.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use cluster_server::DEFAULT_NAMESPACE;
use scenarios_load::{
    client::Client,
    connect::{Connections, Target},
    script::{Script, Step},
    worker::{Worker, WorkerEvent, WorkerObserver, WorkerOptions},
};
use tokio::task::JoinSet;

const TASK_QUEUE: &str = "meridian-demo";
const INPUT_BYTES: usize = 128;

/// Dropping it ends the workload.
pub struct Workload {
    _workers: Vec<Worker>,
    _client: JoinSet<()>,
}

struct Unobserved;

impl WorkerObserver for Unobserved {
    fn observe(&self, _: WorkerEvent<'_>) {}
}

/// Starts the workload. The frontends need not listen yet.
pub fn start(frontends: &[SocketAddr]) -> anyhow::Result<Workload> {
    let (mut workers, mut clients) = (Vec::new(), Vec::new());
    for frontend in frontends {
        let connections = Connections::open(Target::plain(frontend.to_string()))?;
        let options = WorkerOptions {
            workflow_pollers: 2,
            activity_pollers: 1,
            ..WorkerOptions::new(DEFAULT_NAMESPACE, TASK_QUEUE, &format!("demo@{frontend}"))
        };
        clients.push(Client::new(
            connections.clone(),
            DEFAULT_NAMESPACE,
            TASK_QUEUE,
        ));
        workers.push(Worker::start(connections, options, Arc::new(Unobserved)));
    }
    let mut client = JoinSet::new();
    client.spawn(start_workflows(clients));
    Ok(Workload {
        _workers: workers,
        _client: client,
    })
}

/// Starts two to five workflows a second, each at the first cluster that accepts it.
async fn start_workflows(clients: Vec<Client>) {
    let script = Script {
        steps: vec![Step::Activities(1), Step::Timers(vec![2_000])],
        ..Script::default()
    };
    let input = script.input(INPUT_BYTES);
    for count in 0..=u32::MAX {
        let id = format!("order-{}", uuid::Uuid::new_v4());
        for client in &clients {
            if client.start(&id, &id, &input).await.is_ok() {
                break;
            }
        }
        let per_second = 3.5 + 1.5 * (f64::from(count) / 30.0).sin();
        tokio::time::sleep(Duration::from_secs_f64(1.0 / per_second)).await;
    }
}
