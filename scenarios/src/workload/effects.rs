//! An application behind a gateway, whose calls each have one effect outside the cluster.
//!
//! It never retries. It also uses its workflow ids up quickly: they end, start again, and are reset
//! and deleted, so that a cluster that returns finds no trace of a call that was repeated.

mod journeys;
mod worker;

use std::{collections::BTreeSet, time::Duration};

use cluster_gateway::{Gateway, Options};
use cluster_runtime::{Metrics, Tasks};
use futures::future::join_all;
use parking_lot::Mutex;
use scenarios_load::{
    client::Client,
    connect::{Connections, Target},
};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::{
    oracle::{Effect, Op, Oracle},
    world::{World, only_simulated},
};
use journeys::Journey;

const QUEUE: &str = "effects";
/// The oracle's name for the cluster that served a call. The application cannot know it.
const THROUGH: &str = "gateway";
/// Concurrent callers of each journey. Each has a call in flight when a cluster fails.
const CALLERS: usize = 2;
const PAUSE: Duration = Duration::from_millis(1_500);
/// A fault so finds the callers of one journey at different calls.
const STAGGER: Duration = Duration::from_millis(4_200);

/// The application's client, worker and records.
pub(super) struct Application {
    client: Client,
    oracle: Oracle,
    stop: CancellationToken,
    /// The workflow id and attempt of each activity task that the worker has received.
    attempts: Mutex<BTreeSet<(String, i32)>>,
    gateway: Tasks,
}

impl Application {
    /// Starts a gateway before all frontends.
    pub(super) async fn start(
        world: &World,
        oracle: Oracle,
        stop: CancellationToken,
    ) -> anyhow::Result<Self> {
        let simulation =
            (world.machine.simulation()).ok_or_else(|| only_simulated("workload.effects"))?;
        let frontends = world.clusters.iter().flat_map(|cluster| {
            let addresses = cluster.connections().addresses();
            Vec::from_iter(addresses.split(", ").map(str::to_owned))
        });
        let any_port = ([127, 0, 0, 1], 0).into();
        let options = Options::new(THROUGH.to_owned(), any_port, frontends.collect());
        let (env, gateway) = (simulation.env(THROUGH), Tasks::new(THROUGH));
        let ports = Gateway::start(options, &env, &Metrics::new(), &gateway).await?;
        let connections = Connections::open(Target {
            network: Some(simulation.outside()),
            ..Target::plain(ports.address.to_string())
        })?;
        let namespace = world.clusters[0].client().namespace().to_owned();
        Ok(Self {
            client: Client::new(connections, &namespace, QUEUE),
            oracle,
            stop,
            attempts: Mutex::default(),
            gateway,
        })
    }

    /// Runs until the load stops and each caller has ended its workflows.
    pub(super) async fn run(self) {
        let callers = (0..CALLERS).flat_map(|caller| Journey::ALL.map(|journey| (journey, caller)));
        let callers = Vec::from_iter(callers.map(|(journey, caller)| self.repeat(journey, caller)));
        tokio::select! {
            biased;
            () = worker::run(&self) => {}
            () = async {
                join_all(callers).await;
                journeys::end_open_workflows(&self).await;
            } => {}
        }
        self.gateway.kill().await;
    }

    async fn repeat(&self, journey: Journey, caller: usize) {
        sleep(STAGGER * caller as u32).await;
        for round in 0_u64.. {
            // Ignore the error: the oracle has it, and the next round uses other names.
            let _ = journey.run(self, caller, round).await;
            if self.stop.run_until_cancelled(sleep(PAUSE)).await.is_none() {
                return;
            }
        }
    }

    /// Makes a call once, and records its outcome under `name`.
    async fn call<T>(
        &self,
        workflow_id: &str,
        name: &str,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        let began = Instant::now();
        let result = call.await;
        let op = Op::Effect {
            effect: Effect::Called {
                call: name.to_owned(),
            },
        };
        let outcome = result.as_ref().map(drop);
        (self.oracle).record(THROUGH, op, workflow_id, "", began.elapsed(), outcome);
        result
    }

    /// Deletes a workflow's only run. The other checkers then expect it to be gone.
    async fn delete(&self, workflow_id: &str, run_id: &str) -> Result<(), Status> {
        let began = Instant::now();
        let name = format!("delete {workflow_id}");
        let deleted = self.client.delete(workflow_id, "");
        let result = self.call(workflow_id, &name, deleted).await;
        let (took, outcome) = (began.elapsed(), result.as_ref().copied());
        (self.oracle).record(THROUGH, Op::Delete, workflow_id, run_id, took, outcome);
        result
    }

    /// Records what the application has seen of a run.
    fn observe(&self, workflow_id: &str, run_id: &str, effect: Effect) {
        let op = Op::Effect { effect };
        (self.oracle).record(THROUGH, op, workflow_id, run_id, Duration::ZERO, Ok(()));
    }
}
