//! A global namespace is deleted in all its clusters, and its name can be registered again.

use proto_ids::{FormatLevel, NamespaceId, Release};
use proto_replication::temporal::server::api::replication::v1::NamespaceTaskAttributes;

use super::*;

fn everywhere() -> Registration {
    Registration {
        clusters: vec!["west".into(), "east".into(), "north".into()],
        ..orders()
    }
}

/// Three clusters at format level 3 that share `orders`.
async fn three_clusters() -> ([Cluster; 3], NamespaceId) {
    let all = [
        start("west", 1).await,
        start("east", 2).await,
        start("north", 3).await,
    ];
    for cluster in &all {
        let name = cluster.clusters.current_name();
        let raise = cluster
            .clusters
            .raise_format_level(async { Some(FormatLevel::V3) });
        raise.await.unwrap();
        for other in all
            .iter()
            .filter(|other| other.clusters.current_name() != name)
        {
            other.clusters.upsert(described(cluster)).await.unwrap();
            let release = Some(Release::unannounced(FormatLevel::V3));
            other.clusters.record_release(&name, release).await.unwrap();
        }
    }
    let id = all[0]
        .manager
        .register(everywhere())
        .await
        .unwrap()
        .id
        .clone();
    pull(&all[0], &all[1], 0).await;
    pull(&all[0], &all[2], 0).await;
    (all, id)
}

async fn messages(from: &Cluster, to: &str, store: Option<&str>) -> Vec<NamespaceTaskAttributes> {
    let pulled = from.outbox.pull(&to.into(), store, -1, -1).await.unwrap();
    let tasks = pulled.replication_tasks.into_iter();
    let attributes = tasks.map(|task| match task.attributes {
        Some(Attributes::NamespaceTaskAttributes(attributes)) => attributes,
        other => panic!("{other:?}"),
    });
    attributes.collect()
}

pub(super) async fn take_over(cluster: &Cluster) {
    let wanted = Update::of(
        Transition::activate(cluster.clusters.current_name()),
        Expected::Any,
    );
    cluster
        .manager
        .update(&"orders".into(), wanted)
        .await
        .unwrap();
}

async fn id_of_orders(cluster: &Cluster) -> NamespaceId {
    cluster
        .manager
        .get(&"orders".into())
        .await
        .unwrap()
        .id
        .clone()
}

#[tokio::test]
async fn a_standby_needs_only_the_queue_of_the_cluster_that_registered_the_name_again() {
    let ([west, east, north], old) = three_clusters().await;
    take_over(&east).await;
    pull(&east, &west, 0).await;
    east.manager.delete(&old, Duration::ZERO).await.unwrap();
    pull(&east, &west, 0).await;
    let new = west.manager.register(everywhere()).await.unwrap();
    pull(&west, &north, 0).await;
    pull(&east, &north, 0).await;
    assert_eq!(id_of_orders(&north).await, new.id);
    assert!(
        north
            .manager
            .get_by_id(&old)
            .await
            .unwrap()
            .deletion
            .is_some()
    );
}

#[tokio::test]
async fn a_late_message_does_not_create_a_removed_namespace_again() {
    let ([west, east, _], old) = three_clusters().await;
    let late = Update {
        description: "late".into(),
        ..Default::default()
    };
    east.manager.update(&"orders".into(), late).await.unwrap();
    west.manager.delete(&old, Duration::ZERO).await.unwrap();
    west.manager.remove(&old).await.unwrap();
    pull(&east, &west, 0).await;
    assert!(west.manager.get_by_id(&old).await.is_err());
}

#[tokio::test]
async fn a_restored_cluster_receives_a_deletion_that_has_left_the_queue() {
    let ([west, east, _], old) = three_clusters().await;
    west.manager.delete(&old, Duration::ZERO).await.unwrap();
    west.manager.remove(&old).await.unwrap();
    let new = west.manager.register(everywhere()).await.unwrap();
    let trimmed = west
        .store
        .queue
        .queue_delete(namespaces::QUEUE, 0, i64::MAX);
    trimmed.await.unwrap();
    for message in messages(&west, "east", Some("restored")).await {
        east.manager.merge(&"west".into(), &message).await.unwrap();
    }
    assert_eq!(id_of_orders(&east).await, new.id);
}

#[tokio::test]
async fn a_cluster_that_took_over_keeps_the_namespace() {
    let ([west, east, _], old) = three_clusters().await;
    take_over(&east).await;
    west.manager.delete(&old, Duration::ZERO).await.unwrap();
    pull(&west, &east, 0).await;
    west.manager.register(everywhere()).await.unwrap();
    let created = messages(&west, "east", None).await.pop().unwrap();
    let refused = east.manager.merge(&"west".into(), &created).await;
    assert!(refused.unwrap_err().to_string().contains("dlq replay"));
    assert_eq!(id_of_orders(&east).await, old);
}

#[tokio::test]
async fn a_cluster_that_was_active_after_the_deletion_waits_for_an_operator() {
    check_deletion_waits_for_an_operator(false).await;
}

#[tokio::test]
async fn a_cluster_that_is_paused_by_a_rollback_waits_for_an_operator() {
    check_deletion_waits_for_an_operator(true).await;
}

async fn check_deletion_waits_for_an_operator(is_rolled_back: bool) {
    let ([west, east, _], old) = three_clusters().await;
    if is_rolled_back {
        roll_back(&west).await;
    }
    take_over(&east).await;
    east.manager.delete(&old, Duration::ZERO).await.unwrap();
    let [failover, mut deletion] = messages(&east, "west", None).await.try_into().unwrap();
    // The clocks stand still in this test.
    *deletion.deleted_at.as_mut().unwrap() -= 1;
    for _ in ["before the failover", "after it"] {
        let refused = west.manager.merge(&"east".into(), &deletion).await;
        assert!(
            matches!(refused, Err(Refusal::Precondition(_))),
            "{refused:?}"
        );
        west.manager.merge(&"east".into(), &failover).await.unwrap();
    }
    assert_eq!(id_of_orders(&west).await, old);
    west.manager.merge_again(&deletion).await.unwrap();
    assert!(west.manager.get_by_id(&old).await.unwrap().is_deleted());
}

#[tokio::test]
async fn temporal_and_earlier_releases_receive_no_deletion() {
    let ([west, _, _], old) = three_clusters().await;
    west.manager.delete(&old, Duration::ZERO).await.unwrap();
    assert_eq!(messages(&west, "east", None).await.len(), 2);
    for release in [None, Some(Release::unannounced(FormatLevel::V2))] {
        west.clusters
            .record_release(&"east".into(), release)
            .await
            .unwrap();
        assert_eq!(messages(&west, "east", None).await.len(), 1);
    }
}

#[tokio::test]
async fn a_cluster_that_has_left_sends_neither_the_namespace_nor_its_deletion() {
    let ([west, east, _], old) = three_clusters().await;
    let without_east = Update {
        clusters: vec!["west".into(), "north".into()],
        ..Default::default()
    };
    west.manager
        .update(&"orders".into(), without_east)
        .await
        .unwrap();
    pull(&west, &east, 0).await;
    // West has no position in east's empty queue, so it gets all namespaces that they share.
    assert_eq!(messages(&east, "west", None).await, []);
    east.manager.delete(&old, Duration::ZERO).await.unwrap();
    assert!(messages(&east, "west", None).await.is_empty());
}

#[tokio::test]
async fn a_cluster_that_is_not_the_master_names_the_remedy() {
    let east = start("east", 2).await;
    let refused = east
        .manager
        .register(orders())
        .await
        .unwrap_err()
        .to_string();
    assert!(
        refused.starts_with("Cluster is not master cluster"),
        "{refused}"
    );
    assert!(refused.contains("If west is down, set clusterMetadata.masterClusterName to east"));
}

async fn roll_back(cluster: &Cluster) {
    cluster.registry.epoch().suspect(0, "lost".to_owned());
    crate::rollback::sync(cluster).await;
}

#[tokio::test]
async fn a_cluster_that_may_be_missing_workflows_deletes_no_other_copy() {
    let ([west, _, _], id) = three_clusters().await;
    roll_back(&west).await;
    for state in ["held", "partial"] {
        let refused = west.manager.delete(&id, Duration::ZERO).await.unwrap_err();
        let text = refused.to_string();
        assert!(text.contains("may be missing workflows"), "{state}: {text}");
        take_over(&west).await;
    }
    west.manager.note_filled(&id, &"east".into()).await.unwrap();
    west.manager.delete(&id, Duration::ZERO).await.unwrap();
}
