//! The mark of a cluster that got a namespace late, and how it ends.

use namespaces::{
    Refusal,
    rules::{Expected, HANDOVER_MAX, Registration, Transition, Update},
};
use proto_ids::NamespaceId;

use crate::{Attributes, Cluster, described, orders, pull, start, start_on};

/// East, which was added to a namespace of west.
async fn added() -> (Cluster, NamespaceId) {
    let (west, east) = (start("west", 1).await, start("east", 2).await);
    west.clusters.upsert(described(&east)).await.unwrap();
    east.clusters.upsert(described(&west)).await.unwrap();
    let alone = Registration {
        clusters: vec!["west".into()],
        ..orders()
    };
    let id = west.manager.register(alone).await.unwrap().id.clone();
    let extend = Update {
        clusters: orders().clusters,
        ..Default::default()
    };
    west.manager.update(&"orders".into(), extend).await.unwrap();
    pull(&west, &east, -1).await;
    assert!(is_partial(&east, &id));
    (east, id)
}

fn is_partial(host: &Cluster, id: &NamespaceId) -> bool {
    host.registry.by_id(id).unwrap().is_partial()
}

#[tokio::test]
async fn a_replaced_replica_is_partial_although_the_registration_is_still_queued() {
    for is_upserted in [false, true] {
        let (west, first) = (start("west", 1).await, start("east", 2).await);
        west.clusters.upsert(described(&first)).await.unwrap();
        // Without an acknowledgement the queue keeps every message, as it does for a third cluster.
        let pull_all = async |east: &Cluster| {
            let own = east.clusters.current();
            let pulled = west.outbox.pull(&own.name, Some(&own.cluster_id), -1, -1);
            for task in pulled.await.unwrap().replication_tasks {
                let Some(Attributes::NamespaceTaskAttributes(message)) = &task.attributes else {
                    panic!("{task:?}")
                };
                east.manager.merge(&"west".into(), message).await.unwrap();
            }
        };
        let old = west.manager.register(orders()).await.unwrap().id.clone();
        first.clusters.upsert(described(&west)).await.unwrap();
        pull_all(&first).await;
        assert!(!is_partial(&first, &old));

        let second = start("east", 2).await;
        second.clusters.upsert(described(&west)).await.unwrap();
        if is_upserted {
            west.clusters.upsert(described(&second)).await.unwrap();
        }
        pull_all(&second).await;
        let later = Registration {
            name: "later".into(),
            ..orders()
        };
        let new = west.manager.register(later).await.unwrap().id.clone();
        pull_all(&second).await;
        assert!(is_partial(&second, &old));
        assert!(!is_partial(&second, &new));
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_that_was_made_already_is_known_to_the_host_that_says_so() {
    let (east, id) = added().await;
    let other_host = start_on(east.store.clone(), "east", 2).await;
    for host in [&other_host, &east] {
        host.manager.note_filled(&id, &"west".into()).await.unwrap();
        assert!(!is_partial(host, &id));
    }
}

#[tokio::test]
async fn the_mark_stays_while_writes_are_held_back() {
    let (east, id) = added().await;
    let (name, west) = ("orders".into(), "west".into());
    let moved = Update::of(Transition::activate("east"), Expected::Any);
    east.manager.update(&name, moved).await.unwrap();
    let hold = async |is_held| {
        let change = Update::of(
            if is_held {
                Transition::BeginHandover(HANDOVER_MAX)
            } else {
                Transition::EndHandover
            },
            Expected::Any,
        );
        east.manager.update(&name, change).await.unwrap();
    };
    hold(true).await;
    let refused = east.manager.note_filled(&id, &west).await;
    assert!(matches!(refused, Err(Refusal::Precondition(_))));
    assert!(is_partial(&east, &id));
    hold(false).await;
    east.manager.note_filled(&id, &west).await.unwrap();
    assert!(!is_partial(&east, &id));
}

#[test]
fn of_two_clusters_that_await_each_other_the_active_one_vouches() {
    let awaiting = |peer: &str| namespaces::Namespace {
        is_global: true,
        active_cluster: "west".into(),
        lacks_past_of: Some(peer.into()),
        ..Default::default()
    };
    assert!(awaiting("east").can_vouch_for(&"west".into(), &"east".into()));
    assert!(!awaiting("west").can_vouch_for(&"east".into(), &"west".into()));
    assert!(!awaiting("east").can_vouch_for(&"west".into(), &"north".into()));
}
