//! Other namespaces beside the drill's, with a workflow each that gets signals. What happens to the drill's namespace is
//! none of their business: the longest time that one of their signals took tells whether it was.

pub(super) mod calls;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use proto_messages::temporal::api::{
    replication::v1::ClusterReplicationConfig, workflowservice::v1::RegisterNamespaceRequest,
};
use scenarios_load::{
    client::Client,
    connect::timed,
    script::{Script, Step},
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{QUEUE, Side};

/// Pause between two signals.
const EVERY: Duration = Duration::from_millis(25);

/// How long a call may take, and a namespace to be known where it was registered.
const CALL: Duration = Duration::from_secs(10);

/// Pause after a failed call.
const AGAIN: Duration = Duration::from_millis(10);

/// Namespaces that have nothing to do with the drill's.
pub(super) struct Neighbours {
    clients: Vec<Client>,
    longest: Arc<Mutex<Duration>>,
}

impl Neighbours {
    /// Registers them where `home` is, replicated to all sides like the drill's own, and starts their workflows.
    pub(super) async fn move_in(
        count: u32,
        home: &Side,
        sides: &[Side],
        longest: Arc<Mutex<Duration>>,
    ) -> anyhow::Result<Self> {
        let clusters = sides.iter().map(|side| ClusterReplicationConfig {
            cluster_name: side.cluster.clone(),
            ..Default::default()
        });
        let clusters: Vec<_> = clusters.collect();
        let connections = home.client.connections();
        let input = Script {
            steps: vec![Step::Signals(u32::MAX)],
            ..Default::default()
        }
        .input(0);
        let mut clients = Vec::new();
        for nth in 0..count {
            let name = format!("neighbour-{nth}");
            let request = RegisterNamespaceRequest {
                namespace: name.clone(),
                workflow_execution_retention_period: Some(prost_types::Duration {
                    seconds: 24 * 3600,
                    nanos: 0,
                }),
                clusters: clusters.clone(),
                active_cluster_name: home.cluster.clone(),
                is_global_namespace: sides.len() > 1,
                ..Default::default()
            };
            let mut api = connections.api();
            api.register_namespace(timed(request, CALL)).await?;
            let client = Client::new(connections.clone(), &name, QUEUE);
            let begun = Instant::now();
            while let Err(status) = client.start(&name, &name, &input).await {
                anyhow::ensure!(
                    begun.elapsed() < CALL,
                    "cannot start a workflow in {name}: {status}"
                );
                tokio::time::sleep(AGAIN).await;
            }
            clients.push(client);
        }
        Ok(Self { clients, longest })
    }

    /// Signals one after the other until it is stopped.
    pub(super) async fn live(self, stop: CancellationToken) {
        let mut every = tokio::time::interval(EVERY);
        for (nth, client) in (0u64..).zip(self.clients.iter().cycle()) {
            if stop.run_until_cancelled(every.tick()).await.is_none() {
                return;
            }
            let (begun, name) = (Instant::now(), format!("hello-{nth}"));
            while let Err(status) = client.signal(client.namespace(), &name, &name).await {
                tracing::debug!(%status, "retrying a signal in a neighbouring namespace");
                tokio::time::sleep(AGAIN).await;
            }
            let mut longest = self.longest.lock();
            *longest = begun.elapsed().max(*longest);
        }
    }
}
