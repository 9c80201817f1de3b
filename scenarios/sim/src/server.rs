//! One simulated process of the server.

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use anyhow::Context;
use cluster_runtime::{Env, Random};
use cluster_server::{Node, NodeStore, Role, config};
use futures::FutureExt;
use parking_lot::Mutex;

use crate::{Disk, HostClock, Simulation, network::Host};

/// The parameters of a process.
#[derive(Clone, Debug)]
pub struct ServerPlan {
    /// Its name in logs.
    pub name: String,
    /// Its configuration file. What it says of stores, TLS and metrics does not count.
    pub config: PathBuf,
    /// The services it runs; all when empty.
    pub services: Vec<String>,
}

/// A process that may or may not be running.
pub struct Server {
    simulation: Simulation,
    plan: ServerPlan,
    disk: Disk,
    clock: Arc<HostClock>,
    running: Option<Running>,
    reachable: Option<Vec<u16>>,
}

struct Running {
    host: Arc<Host>,
    node: Arc<Mutex<State>>,
}

enum State {
    Starting,
    Serving(Box<Node>),
    Ended(String),
}

impl Simulation {
    /// A process that does not run yet.
    pub fn server(&self, plan: ServerPlan, disk: &Disk) -> Server {
        Server {
            simulation: self.clone(),
            plan,
            disk: disk.clone(),
            clock: Arc::new(HostClock::new(self.0.begun)),
            running: None,
            reachable: None,
        }
    }

    /// Returns the environment of a process that the caller starts and stops itself.
    pub fn env(&self, name: &str) -> Env {
        self.env_of(&self.0.hub.host(name), Arc::new(self.clock()))
    }

    fn env_of(&self, host: &Arc<Host>, clock: Arc<HostClock>) -> Env {
        Env {
            clock,
            network: host.network(),
            random: Random::seeded(self.random().number()),
            is_simulated: true,
            release: Arc::new(proto_ids::Release::current("")),
        }
    }

    /// An empty disk.
    pub fn disk(&self) -> Disk {
        Disk::new(self.0.random.clone())
    }
}

impl Server {
    /// From its next start on, it can connect only to these ports.
    pub fn confine(&mut self, ports: Vec<u16>) {
        self.reachable = Some(ports);
    }

    /// Starts it; returns before it serves.
    pub fn start(&mut self) -> anyhow::Result<()> {
        // What is left of one that ended by itself.
        if let Some(before) = self.running.take() {
            before.host.kill();
        }
        let mut node = config::load(&self.plan.config)?;
        node.metrics = None;
        node.tls = Default::default();
        // Any number of processes can share a simulated store.
        node.membership.alone = self.plan.services.is_empty();
        let roles: BTreeSet<Role> = match self.plan.services.is_empty() {
            true => Role::ALL.into_iter().collect(),
            false => {
                let roles = self.plan.services.iter().map(|name| name.parse());
                let roles: Result<_, _> = roles.collect();
                roles.map_err(|e| anyhow::anyhow!("{e}"))?
            }
        };
        let host = self.simulation.0.hub.host(&self.plan.name);
        host.confine(self.reachable.clone());
        let env = self.simulation.env_of(&host, self.clock.clone());
        let store = NodeStore::Given(self.disk.store_of(&host));
        let state = Arc::new(Mutex::new(State::Starting));
        let (starting, life) = (state.clone(), host.life().clone());
        tokio::spawn(async move {
            let started = Box::pin(Node::start(env, store, node, &roles));
            // A start that is broken off leaves its tasks behind, which reach nobody.
            let Some(started) = life.run_until_cancelled(started).await else {
                return;
            };
            *starting.lock() = match started {
                Ok(node) => State::Serving(Box::new(node)),
                Err(error) => State::Ended(format!("{error:#}")),
            };
        });
        self.running = Some(Running { host, node: state });
        Ok(())
    }

    /// Whether it was started and has not ended.
    pub fn is_running(&self) -> bool {
        match self.running.as_ref().map(|running| running.node.lock()) {
            None => false,
            Some(state) => match &*state {
                State::Starting => true,
                // Its process would have ended.
                State::Serving(node) => node.failed().now_or_never().is_none(),
                State::Ended(_) => false,
            },
        }
    }

    /// Whether it was started, and has neither begun to serve nor failed to.
    pub fn is_starting(&self) -> bool {
        let state = self.running.as_ref().map(|running| running.node.lock());
        state.is_some_and(|state| matches!(*state, State::Starting))
    }

    /// Why it ended by itself.
    pub fn last_words(&self) -> String {
        match self.running.as_ref().map(|running| running.node.lock()) {
            Some(state) => match &*state {
                State::Ended(why) => why.clone(),
                _ => "the server is running".to_owned(),
            },
            None => "the server is not running".to_owned(),
        }
    }

    /// kill -9.
    pub async fn kill(&mut self) {
        let Some(running) = self.running.take() else {
            return;
        };
        running.host.kill();
        let state = std::mem::replace(&mut *running.node.lock(), State::Starting);
        if let State::Serving(node) = state {
            node.kill().await;
        }
    }

    /// Stops it in order, as SIGTERM does, and kills it when that takes too long.
    pub async fn stop(&mut self, within: Duration) -> anyhow::Result<()> {
        let Some(running) = self.running.take() else {
            return Ok(());
        };
        let state = std::mem::replace(&mut *running.node.lock(), State::Starting);
        let stopped = match state {
            State::Serving(node) => {
                let stopped = tokio::time::timeout(within, node.stop()).await;
                stopped.context("the node did not stop in time").flatten()
            }
            _ => Ok(()),
        };
        running.host.kill();
        stopped
    }

    /// Stops it where it is, as SIGSTOP does, or lets it go on.
    pub fn pause(&self, is_paused: bool) {
        if let Some(running) = &self.running {
            running.host.pause(is_paused);
        }
    }

    /// Makes its calls to the store time out, until [`Disk::reconnect`].
    pub fn cut_store(&self) {
        self.disk.cut_off(&self.plan.name);
    }

    /// Its metrics in Prometheus' text format; `None` unless it serves.
    pub fn metrics(&self) -> Option<String> {
        self.ask(|node| node.metrics().text())
    }

    /// Whether the barrier of a switchover refuses writes of some namespace.
    pub fn is_frozen(&self) -> bool {
        self.ask(Node::has_frozen_namespaces).unwrap_or(false)
    }

    fn ask<T>(&self, question: impl FnOnce(&Node) -> T) -> Option<T> {
        match &*self.running.as_ref()?.node.lock() {
            State::Serving(node) => Some(question(node)),
            State::Starting | State::Ended(_) => None,
        }
    }

    /// Its wall clock.
    pub fn clock(&self) -> &HostClock {
        &self.clock
    }
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "Server({}, started {:?})",
            self.plan.name,
            self.running.is_some()
        )
    }
}
