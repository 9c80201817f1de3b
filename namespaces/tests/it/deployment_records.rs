//! Worker Deployments in records of their own: cost, migration, replication and damage.

use std::sync::Arc;

use cluster_deployments::{Caller, Deployments, Editor, Error, Limits, version};
use namespaces::Namespace;
use proto_ids::{FormatLevel, NamespaceId, Release};
use proto_messages::temporal::api::enums::v1::TaskQueueType::Workflow;
use schema_store::record::Record;

use super::*;

const COLLECTION: &str = "worker-deployments";

async fn raise(cluster: &Cluster, level: FormatLevel) {
    let raised = cluster.clusters.raise_format_level(async { Some(level) });
    raised.await.unwrap();
}

/// Returns west and east at `level`, and a namespace that is active in west.
async fn pair(level: FormatLevel) -> (Cluster, Cluster, NamespaceId) {
    let (west, east) = (start("west", 1).await, start("east", 2).await);
    for (one, other) in [(&west, &east), (&east, &west)] {
        one.clusters.upsert(described(other)).await.unwrap();
        raise(one, level).await;
    }
    let id = west.manager.register(orders()).await.unwrap().id.clone();
    (west, east, id)
}

async fn edit(
    cluster: &Cluster,
    id: &NamespaceId,
    change: impl Fn(&mut Editor) -> Result<(), Error> + Sync,
) {
    let limits = Limits {
        deployments: 10,
        versions: 100,
        task_queues: 100,
        bytes: 4 << 20,
    };
    let edited = cluster.manager.edit_deployments(id, |before, now| {
        let mut editor = Editor::new(&before.deployments, before.failover_version, now, limits);
        change(&mut editor).map(|()| (editor.finish(), ()))
    });
    edited.await.unwrap().unwrap();
}

/// Registers version `n` with 20 task queues, makes it current, and deletes version `n - 5`.
async fn release(cluster: &Cluster, id: &NamespaceId, n: u32) {
    edit(cluster, id, |editor| {
        let new = version::new("shop", &format!("v{n:03}"));
        for queue in 0..20 {
            editor.register(&new, &format!("shop-activities-queue-{queue}"), Workflow)?;
        }
        editor.set_current("shop", &new.build_id, Caller::default())?;
        let old = version::new("shop", &format!("v{:03}", n.saturating_sub(5)));
        editor.delete_version(&old, None, true)
    })
    .await;
}

async fn records(cluster: &Cluster) -> Vec<Record> {
    let all = cluster
        .store
        .record
        .record_list(COLLECTION, "", None, usize::MAX);
    all.await.unwrap()
}

fn cached(cluster: &Cluster, id: &NamespaceId) -> Deployments {
    cluster.registry.by_id(id).unwrap().deployments.clone()
}

/// Returns what a host without a cache reads.
async fn stored(cluster: &Cluster, id: &NamespaceId) -> Arc<Namespace> {
    let registry = Registry::start(&cluster.store, Settings::new(), &cluster.tasks).await;
    registry.unwrap().by_id(id).unwrap()
}

/// Returns what a 0.4.0 host reads.
async fn in_row(cluster: &Cluster, id: &NamespaceId) -> Deployments {
    let row = cluster.store.namespace.namespace_get(id).await.unwrap();
    Namespace::from_record(&row.unwrap()).unwrap().deployments
}

async fn last_message(cluster: &Cluster) -> i64 {
    let last = cluster.store.queue.queue_last_id(namespaces::QUEUE);
    last.await.unwrap()
}

/// Returns the bytes of the records, the row and the message that a release writes.
async fn cost(cluster: &Cluster, id: &NamespaceId, n: u32) -> usize {
    let (before, last) = (records(cluster).await, last_message(cluster).await);
    release(cluster, id, n).await;
    let mut new = records(cluster).await;
    new.retain(|record| !before.contains(record));
    let row = cluster.store.namespace.namespace_get(id).await.unwrap();
    let messages = cluster.store.queue.queue_read(namespaces::QUEUE, last, 10);
    let messages = messages.await.unwrap();
    new.iter().map(|record| record.value.len()).sum::<usize>()
        + messages.iter().map(|m| m.data.len()).sum::<usize>()
        + row.unwrap().data.len()
}

#[tokio::test]
async fn release_500_writes_and_keeps_as_much_as_an_early_one() {
    let (west, east, id) = pair(FormatLevel::V5).await;
    let mut position = -1;
    let mut costs = Vec::new();
    for n in 1..=500 {
        match n {
            // The first release that changes three versions, as all later ones do.
            6 | 500 => costs.push(cost(&west, &id, n).await),
            _ => release(&west, &id, n).await,
        }
        position = pull(&west, &east, position).await;
    }
    assert!(costs[1] < costs[0] * 5 / 4, "{costs:?}");
    for cluster in [&west, &east] {
        cluster.manager.sweep_deployment_records(&id).await.unwrap();
        // Five versions and 20 tombstones.
        assert!(records(cluster).await.len() <= 25);
        assert_eq!(stored(cluster, &id).await.deployments, cached(&west, &id));
    }
}

#[tokio::test]
async fn deployments_leave_the_row_with_the_first_write_at_level_5() {
    let (west, _east, id) = pair(FormatLevel::V4).await;
    let behind = start_on(west.store.clone(), "west", 1).await;
    for n in 1..=7 {
        release(&west, &id, n).await;
    }
    let before = cached(&west, &id);
    assert_eq!(
        (in_row(&west, &id).await, records(&west).await),
        (before.clone(), vec![])
    );

    raise(&west, FormatLevel::V5).await;
    assert_eq!(stored(&west, &id).await.deployments, before);
    west.manager.deprecate(&"orders".into()).await.unwrap();
    assert_eq!(in_row(&west, &id).await, Deployments::default());
    assert_eq!(stored(&west, &id).await.deployments, before);

    // This host has not learned of the new level yet.
    release(&behind, &id, 8).await;
    assert_eq!(stored(&west, &id).await.deployments, cached(&behind, &id));
    assert!(
        cached(&behind, &id)
            .version(&version::new("shop", "v008"))
            .is_ok()
    );
}

#[tokio::test]
async fn a_digest_reveals_a_missed_change_and_a_failover_brings_it() {
    let (west, east, id) = pair(FormatLevel::V5).await;
    pull(&west, &east, -1).await;
    edit(&west, &id, |editor| editor.ensure("missed", "")).await;
    let missed = last_message(&west).await;
    release(&west, &id, 1).await;
    let page = west.outbox.pull(&"east".into(), None, missed, -1).await;
    let Some(Attributes::NamespaceTaskAttributes(message)) =
        page.unwrap().replication_tasks.remove(0).attributes
    else {
        panic!("no namespace message")
    };
    let digest = message.task_queues.unwrap().deployments_digest.unwrap();
    let position = pull(&west, &east, missed).await;
    assert!(east.manager.deployments_differ(&id, digest));

    let failover = Update::of(Transition::activate("east"), Expected::Any);
    west.manager
        .update(&"orders".into(), failover)
        .await
        .unwrap();
    pull(&west, &east, position).await;
    assert_eq!(cached(&east, &id), cached(&west, &id));
    assert!(!east.manager.deployments_differ(&id, digest));
}

#[tokio::test]
async fn a_peer_at_level_4_gets_all_deployments_with_each_change() {
    let (west, east, id) = pair(FormatLevel::V5).await;
    let older = Some(Release::unannounced(FormatLevel::V4));
    west.clusters
        .record_release(&"east".into(), older)
        .await
        .unwrap();
    edit(&west, &id, |editor| editor.ensure("missed", "")).await;
    let missed = last_message(&west).await;
    release(&west, &id, 1).await;
    pull(&west, &east, missed).await;
    assert_eq!(cached(&east, &id), cached(&west, &id));
}

#[tokio::test]
async fn a_lost_record_blocks_no_host_and_is_rewritten_from_a_cache() {
    let (west, _east, id) = pair(FormatLevel::V5).await;
    release(&west, &id, 1).await;
    let other = start_on(west.store.clone(), "west", 1).await;
    let intact = records(&west).await;
    release(&west, &id, 2).await;
    for Record { key, value } in records(&west).await {
        if intact.iter().all(|record| record.key != key) {
            let deleted = west.store.record.record_delete(COLLECTION, &key, &value);
            deleted.await.unwrap();
        }
    }
    assert_eq!(stored(&west, &id).await.deployments, Deployments::default());
    assert!(other.manager.sweep_deployment_records(&id).await.is_err());
    assert_eq!(records(&west).await, intact);

    other.manager.deprecate(&"orders".into()).await.unwrap();
    let repaired = stored(&west, &id).await.deployments.clone();
    assert_eq!(repaired.get("shop").unwrap().state.current_build_id, "v001");
}

#[tokio::test]
async fn a_sweep_deletes_the_records_of_failed_writes_and_removed_namespaces() {
    let (west, _east, id) = pair(FormatLevel::V5).await;
    release(&west, &id, 1).await;
    let counter = west.store.namespace.namespace_version().await.unwrap();
    let [failed, in_flight] = [counter - 1, counter].map(|counter| format!("{id}/{counter}/7"));
    for key in [&failed, &in_flight] {
        let written = west
            .store
            .record
            .record_set(COLLECTION, key, None, "".into());
        written.await.unwrap();
    }
    west.manager.sweep_deployment_records(&id).await.unwrap();
    let keys: Vec<_> = records(&west).await.into_iter().map(|r| r.key).collect();
    assert!(keys.len() == 2 && keys.contains(&in_flight) && !keys.contains(&failed));

    west.manager.delete(&id, Duration::ZERO).await.unwrap();
    west.manager.note_wiped(&id).await.unwrap();
    west.manager.remove(&id).await.unwrap();
    assert_eq!(records(&west).await, []);
}
