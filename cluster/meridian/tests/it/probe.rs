//! A frontend notices which of its cluster's processes has stopped working.

use std::time::{Duration, Instant};

use crate::{
    postgres::Postgres,
    process::{NAMESPACE, port, run},
    roles::{Node, register_namespace},
};

/// The rules' own tests check the delays, in simulated time.
const PATIENCE: Duration = Duration::from_secs(60);
const SERVICES: [&str; 3] = ["history", "matching", "worker"];
const SERVING: &str = "1";
const DOWN: &str = "4";

/// Waits until the services have these states, and `/health/active` contains the text.
async fn observes(frontend: &Node, states: [&str; 3], health: &str) {
    let begun = Instant::now();
    loop {
        let metrics = frontend.get("/metrics").await;
        let found = SERVICES.map(|service| {
            let label = format!("service=\"{service}\"");
            let mut lines = metrics.lines();
            let line =
                lines.find(|l| l.starts_with("meridian_service_state") && l.contains(&label));
            line.and_then(|line| line.rsplit(' ').next())
                .unwrap_or_default()
        });
        let active = frontend
            .get(&format!("/health/active?namespace={NAMESPACE}"))
            .await;
        if found == states && active.contains(health) {
            return;
        }
        assert!(
            begun.elapsed() < PATIENCE,
            "expected {states:?} and {health:?}, found {found:?} and {active}"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_stopped_or_frozen_service_and_a_frozen_database_are_named() {
    let Some(postgres) = Postgres::start() else {
        return;
    };
    let (dir, store, first) = (tempfile::tempdir().unwrap(), postgres.datastore(), port());
    let mut frontend = Node::new("frontend", dir.path(), first, first, &store);
    let mut nodes = SERVICES.map(|service| Node::new(service, dir.path(), port(), first, &store));
    let (set_up, _, errors) = run(&["schema", "setup", "--config", &frontend.config]).await;
    assert!(set_up, "{errors}");
    nodes
        .iter_mut()
        .chain([&mut frontend])
        .for_each(Node::start);
    register_namespace(first).await;
    let recovers = async || observes(&frontend, [SERVING; 3], "200 OK").await;
    recovers().await;

    for (index, node) in nodes.iter_mut().enumerate() {
        let mut states = [SERVING; 3];
        states[index] = DOWN;
        let health = match SERVICES[index] {
            // Workflows still run, so a load balancer must keep the cluster.
            "worker" => "200 OK".to_owned(),
            service => format!("{service} host"),
        };
        node.process.as_ref().unwrap().freeze().await;
        observes(&frontend, states, &health).await;
        node.process.as_ref().unwrap().thaw().await;
        recovers().await;

        node.process.take().unwrap().kill().await;
        observes(&frontend, states, &health).await;
        node.start();
        recovers().await;
    }

    postgres.signal("STOP");
    observes(&frontend, [DOWN, DOWN, SERVING], "commit").await;
    postgres.signal("CONT");
    recovers().await;
}
