//! Holding namespaces after the database went back in time.

use cluster_runtime::{Env, Random};
use namespaces::{
    clusters::{
        restored,
        rollback::{RollbackGuard, Stage},
    },
    rules::{Expected, OwnCluster, Transition, Update},
};
use proto_ids::FailoverVersion;

use crate::{Cluster, described, orders, pull, start, start_on};

async fn pair() -> (Cluster, Cluster, i64) {
    let (west, east) = (start("west", 1).await, start("east", 2).await);
    west.clusters.upsert(described(&east)).await.unwrap();
    east.clusters.upsert(described(&west)).await.unwrap();
    west.manager.register(orders()).await.unwrap();
    let pulled = pull(&west, &east, -1).await;
    (west, east, pulled)
}

pub(crate) async fn sync(host: &Cluster) -> i64 {
    guard(host).sync().await.unwrap()
}

fn guard(host: &Cluster) -> RollbackGuard {
    RollbackGuard {
        store: host.store.clone(),
        clusters: host.clusters.clone(),
        registry: host.registry.clone(),
        env: Env::system(),
    }
}

fn is_held(host: &Cluster) -> bool {
    let namespace = host.registry.by_name(&"orders".into()).unwrap();
    namespace.is_held_since_restore()
}

async fn fail_over(host: &Cluster, to: &str) -> i64 {
    let update = Update::of(Transition::activate(to), Expected::Any);
    let updated = host.manager.update(&"orders".into(), update).await;
    updated.unwrap().failover_version.get()
}

#[tokio::test(start_paused = true)]
async fn one_hosts_evidence_holds_writes_on_all_hosts_until_the_version_rises() {
    let (west, ..) = pair().await;
    let other_host = start_on(west.store.clone(), "west", 1).await;
    assert_eq!(sync(&west).await, 0);
    west.registry.epoch().suspect(0, "lost".to_owned());
    let epoch = sync(&west).await;
    assert!(epoch > 0);
    // Evidence from before the recorded rollback does not start another.
    other_host.registry.epoch().suspect(0, "lost".to_owned());
    assert_eq!(sync(&other_host).await, epoch);
    assert!(is_held(&west) && is_held(&other_host));
    let own = other_host.clusters.current();
    assert_eq!(own.pending_rollback().unwrap().stage, Stage::Held);
    assert_eq!(fail_over(&west, "west").await, 101);
    assert!(!is_held(&west));
}

#[tokio::test(start_paused = true)]
async fn a_forgotten_failover_to_this_cluster_does_not_resume_writes() {
    let (west, east, pulled) = pair().await;
    east.registry.epoch().suspect(0, "lost".to_owned());
    sync(&east).await;
    assert!(!is_held(&east), "a standby keeps forwarding");
    assert_eq!(fail_over(&west, "east").await, 2);
    pull(&west, &east, pulled).await;
    assert!(is_held(&east));
}

#[tokio::test(start_paused = true)]
async fn a_later_rollback_leaves_a_declared_restore_to_the_operator() {
    let (west, ..) = pair().await;
    let may_resume = async |host: &Cluster| {
        let namespace = host.manager.get(&"orders".into()).await.unwrap();
        assert!(namespace.is_held_since_restore());
        namespace.pause.resumes_itself()
    };
    west.registry.epoch().suspect(0, "lost".to_owned());
    sync(&west).await;
    assert!(may_resume(&west).await);

    west.tasks.kill().await;
    let own = OwnCluster {
        name: "west".into(),
        ..Default::default()
    };
    let random = Random::system();
    restored::settle(&own, &west.store, &random).await.unwrap();
    let west = start_on(west.store.clone(), "west", 1).await;
    let epoch = sync(&west).await;
    west.registry.epoch().suspect(epoch, "lost".to_owned());
    assert!(sync(&west).await > epoch);
    assert!(!may_resume(&west).await);
}

#[tokio::test(start_paused = true)]
async fn a_restored_standby_pauses_a_namespace_that_turns_out_to_be_active_in_it() {
    let (west, east, pulled) = pair().await;
    east.tasks.kill().await;
    let (own, random) = (crate::own("east", 2), Random::system());
    restored::settle(&own, &east.store, &random).await.unwrap();
    let east = start_on(east.store.clone(), "east", 2).await;
    sync(&east).await;
    fail_over(&west, "east").await;
    pull(&west, &east, pulled).await;
    let namespace = east.manager.get(&"orders".into()).await.unwrap();
    assert!(is_held(&east) && !namespace.pause.resumes_itself());
    let recovery = east.clusters.current().recovery([&*namespace]).unwrap();
    assert_eq!(recovery.paused_namespaces, ["orders"]);
}

#[tokio::test(start_paused = true)]
async fn peers_learn_the_suspect_versions_including_one_that_was_resumed_without_them() {
    let (west, east, pulled) = pair().await;
    west.registry.epoch().suspect(0, "lost".to_owned());
    sync(&west).await;
    assert_eq!(fail_over(&west, "west").await, 101);
    let rollback = west.clusters.current().rollback.clone().unwrap();
    let (guard, none) = (guard(&west), Default::default());
    guard
        .rejoin_namespaces(&rollback, &rollback, &none)
        .await
        .unwrap();
    assert!(!is_held(&west));
    pull(&west, &east, pulled).await;
    for host in [&west, &east] {
        let namespace = host.manager.get(&"orders".into()).await.unwrap();
        assert_eq!(namespace.failover_version.get(), 201);
        let suspect = |cluster: &str| {
            let versions = [1, 2, 101, 201].map(FailoverVersion::new);
            versions.map(|v| host.clusters.is_suspect(&namespace, &cluster.into(), v))
        };
        assert_eq!(suspect("west"), [true, false, true, false]);
        assert_eq!(suspect("east"), [false; 4]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_namespace_whose_registration_was_lost_returns_as_partial() {
    let (west, _, pulled) = pair().await;
    fail_over(&west, "east").await;
    let east = start("east", 2).await;
    east.clusters.upsert(described(&west)).await.unwrap();
    pull(&west, &east, pulled).await;
    let namespace = east.manager.get(&"orders".into()).await.unwrap();
    assert_eq!(namespace.active_cluster.as_str(), "east");
    assert_eq!(namespace.lacks_past_of, Some("west".into()));
}
