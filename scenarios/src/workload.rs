//! The load of a drill: clients that start and signal workflows, workers on both sides, and probes that
//! watch lag and roles. Every call goes to the oracle.

mod api;
mod balancer;
mod clients;
mod concurrency;
mod effects;
mod heartbeats;
mod interventions;
mod mix;
mod neighbours;
mod probe;
mod redirects;
mod running;
mod schedules;
mod shared;
mod updates;
mod workers;

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use proto_failover_service::meridian::backup::v1::backup_service_client::BackupServiceClient;
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_services::{
    meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient,
    temporal::{
        api::operatorservice::v1::operator_service_client::OperatorServiceClient,
        server::api::adminservice::v1::admin_service_client::AdminServiceClient,
    },
};
use scenarios_load::{client::Client, connect::Api, script::ENDPOINT};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

pub(crate) use api::{FEATURE_SETTINGS, PARKED};
pub(crate) use clients::{FINISH, Traffic};
pub(crate) use mix::FROM_MESSENGER;
pub(crate) use probe::Markers;
pub(crate) use shared::{start_as, start_request};
pub(crate) use workers::Workers;

use neighbours::{Neighbours, calls};
use redirects::Redirects;

use crate::{
    definition::{Drill, Kind},
    oracle::Oracle,
    timeline::Timeline,
    world::{World, add_endpoint},
};

/// The task queue of everything a drill runs.
pub(crate) const QUEUE: &str = "drill";

/// A cluster as its users see it.
#[derive(Clone)]
pub(crate) struct Side {
    pub(crate) cluster: String,
    pub(crate) client: Client,
    /// Whether the cluster is the user's own.
    pub(crate) is_live: bool,
}

impl Side {
    /// The sides of a world, by cluster.
    pub(crate) fn all(world: &World) -> Vec<Self> {
        let started = world.clusters.iter().map(|cluster| Self {
            cluster: cluster.name.clone(),
            client: cluster.client(),
            is_live: false,
        });
        started.chain(world.live.iter().cloned()).collect()
    }

    /// Returns the name of the drill's namespace.
    pub(crate) fn namespace(&self) -> String {
        self.client.namespace().to_owned()
    }

    /// Returns a client of the workflow service.
    pub(crate) fn api(&self) -> Api {
        self.client.connections().api()
    }

    /// Returns a client of the operator service.
    pub(crate) fn operator(&self) -> OperatorServiceClient {
        let connections = self.client.connections();
        OperatorServiceClient::new(connections.channel()).metadata(connections.metadata())
    }

    /// Returns a client of the admin service.
    pub(crate) fn admin(&self) -> AdminServiceClient {
        let connections = self.client.connections();
        AdminServiceClient::new(connections.channel()).metadata(connections.metadata())
    }

    /// Returns a client of the failover service.
    pub(crate) fn failover(&self) -> FailoverServiceClient {
        let connections = self.client.connections();
        FailoverServiceClient::new(connections.channel()).metadata(connections.metadata())
    }

    /// Returns a client of the backup service.
    pub(crate) fn backups(&self) -> BackupServiceClient {
        let connections = self.client.connections();
        BackupServiceClient::new(connections.channel()).metadata(connections.metadata())
    }

    /// Returns a client of the replication extension service.
    pub(crate) fn extension(&self) -> ReplicationExtensionServiceClient {
        let connections = self.client.connections();
        ReplicationExtensionServiceClient::new(connections.channel())
            .metadata(connections.metadata())
    }
}

/// Everything that runs beside the steps.
pub(crate) struct Workload {
    traffic: Arc<Traffic>,
    loops: JoinSet<()>,
    workers: Workers,
    /// Empty without `workload.concurrency`.
    limited_worker: JoinSet<()>,
    probes: JoinSet<()>,
    stop_probes: CancellationToken,
    /// The longest time that a signal in another namespace took.
    neighbours: Arc<Mutex<Duration>>,
}

impl Workload {
    /// Starts workers, clients and probes.
    pub(crate) async fn start(
        drill: &Drill,
        world: &World,
        oracle: &Oracle,
        timeline: &Timeline,
    ) -> anyhow::Result<Self> {
        let sides = Side::all(world);
        if drill.workload.mix.contains(&Kind::Caller) {
            add_endpoint(sides[0].client.connections(), ENDPOINT, QUEUE).await?;
        }
        if drill.workload.all_rpcs {
            add_endpoint(
                sides[0].client.connections(),
                api::OPERATIONS,
                api::OPERATIONS,
            )
            .await?;
        }
        let workers = Workers::start(drill, world, &sides, oracle)?;
        let (stop_probes, mut probes) = (CancellationToken::new(), JoinSet::new());
        let mut called = sides.clone();
        if drill.moves_namespace() {
            let redirects = Redirects::new(&sides).await?;
            called.clone_from(&redirects.sides);
            probes.spawn(redirects.run(stop_probes.clone()));
        }
        let traffic = Arc::new(Traffic::new(drill, called, oracle.clone()));
        traffic.open_carts().await?;
        let mut loops = traffic.clone().run();
        if drill.workload.effects {
            let stop = traffic.stop.clone();
            let application = effects::Application::start(world, oracle.clone(), stop).await?;
            loops.spawn(application.run());
        }
        let mut limited_worker = JoinSet::new();
        if drill.workload.concurrency {
            let queue = concurrency::LimitedQueue::set_up(sides.clone(), oracle.clone()).await?;
            limited_worker.spawn(queue.clone().run_worker());
            loops.spawn(queue.run_clients(traffic.stop.clone()));
        }
        let pace = match world.machine.simulation() {
            Some(_) => probe::Pace::LOOSE,
            None => probe::Pace::CLOSE,
        };
        let neighbours = Arc::new(Mutex::default());
        if drill.workload.neighbours > 0 {
            let (count, longest) = (drill.workload.neighbours, neighbours.clone());
            let moved = Neighbours::move_in(count, &sides[0], &sides, longest).await?;
            if drill.workload.neighbours_call {
                add_endpoint(
                    sides[0].client.connections(),
                    calls::ENDPOINT,
                    calls::ENDPOINT,
                )
                .await?;
                probes.spawn(moved.call(sides.clone(), stop_probes.clone()));
            } else {
                probes.spawn(moved.live(stop_probes.clone()));
            }
        }
        for side in &sides {
            let watch =
                probe::watch_role(side.clone(), timeline.clone(), pace, stop_probes.clone());
            probes.spawn(watch);
        }
        if sides.len() > 1 {
            let lag = probe::Lag::new(sides, oracle.clone(), timeline.clone(), pace);
            probes.spawn(lag.run(stop_probes.clone()));
        }
        Ok(Self {
            traffic,
            loops,
            workers,
            limited_worker,
            probes,
            stop_probes,
            neighbours,
        })
    }

    /// The longest time that a signal in another namespace took until now.
    pub(crate) fn neighbours_pause(&self) -> Duration {
        *self.neighbours.lock()
    }

    /// Stops starting workflows, ends the long-lived ones and waits until clients have done what they
    /// began, at most `within`; whether they have.
    pub(crate) async fn wind_down(&mut self, within: Duration) -> bool {
        self.traffic.stop();
        let ended = async {
            while self.loops.join_next().await.is_some() {}
            self.traffic.close_carts().await;
        };
        let ended = tokio::time::timeout(within, ended).await.is_ok();
        self.stop_probes.cancel();
        while self.probes.join_next().await.is_some() {}
        ended
    }

    /// Ends the workers.
    pub(crate) async fn stop_workers(mut self) {
        self.limited_worker.shutdown().await;
        self.workers.stop().await;
    }
}
