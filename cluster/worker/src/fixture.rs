//! The jobs' dependencies over the memory store, for tests.

use std::sync::Arc;

use cluster_audit::AuditLog;
use cluster_jobs::{Election, Run};
use cluster_membership::{Member, Membership, Role};
use cluster_runtime::{Env, clock::ManualClock, settings::Settings, task::Tasks};
use namespaces::{Clusters, Manager, ManagerOptions, Registry, clusters::ClusterInfo};
use schema_store::memory::MemoryStore;

use crate::WorkerDeps;

/// Returns the only worker host of cluster west, and its audit log.
pub(crate) async fn deps(clock: &Arc<ManualClock>, tasks: &Tasks) -> (WorkerDeps, AuditLog) {
    let all = MemoryStore::new().store();
    let store = all.namespace.clone();
    let clusters = Clusters::fixed(cluster("west", 1), vec![cluster("east", 2)]);
    let registry = Registry::start(&all, Settings::new(), tasks)
        .await
        .expect("registry");
    let env = Env::system().with_clock(clock.clone());
    let audit = AuditLog::new(all.audit.clone(), "west", clock.clone(), Settings::new());
    let manager = Manager::new(
        ManagerOptions {
            master_cluster: "west".into(),
        },
        store,
        registry.clone(),
        clusters.clone(),
        audit.clone(),
        env,
    );
    let deps = WorkerDeps {
        registry,
        manager,
        clusters,
        clock: clock.clone(),
        settings: Settings::new(),
        store: all,
        history: cluster_rpc::HistoryClient::local(4),
    };
    (deps, audit)
}

/// A run on the only host of a cluster. It owns every key if `role` is the worker, and otherwise none.
pub(crate) fn run_as(role: Role) -> Run {
    let address = ([127, 0, 0, 1], 1).into();
    let membership = Membership::alone(Member {
        id: "me".to_owned(),
        gossip: address,
        roles: vec![(role, address)],
        incarnation: 1,
    });
    Run::new(Election::new(&membership, Role::Worker))
}

fn cluster(name: &str, initial: i64) -> ClusterInfo {
    ClusterInfo {
        name: name.into(),
        initial_failover_version: initial,
        failover_version_increment: 10,
        shard_count: 4,
        address: "127.0.0.1:1".into(),
        connection_enabled: true,
        replication_enabled: true,
        is_global_namespace_enabled: true,
        ..Default::default()
    }
}
