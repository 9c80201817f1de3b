//! Worker Deployments stay away from clusters below format level 4.

use cluster_deployments::{Editor, Limits};
use namespaces::Namespace;
use proto_ids::{FormatLevel, Release};

use super::*;

#[tokio::test]
async fn an_older_cluster_blocks_deployments_and_cannot_become_active() {
    let (west, east) = (start("west", 1).await, start("east", 2).await);
    west.clusters.upsert(described(&east)).await.unwrap();
    let namespace = west.manager.register(orders()).await.unwrap();
    let create = |before: &Namespace, now| {
        let limits = Limits {
            deployments: 1,
            versions: 1,
            task_queues: 1,
            bytes: 1 << 20,
        };
        let mut editor = Editor::new(&before.deployments, before.failover_version, now, limits);
        editor.ensure("shop", "").map(|()| (editor.finish(), ()))
    };
    let create = || west.manager.edit_deployments(&namespace.id, create);
    let announce = async |level| {
        let release = Some(Release::unannounced(level));
        west.clusters
            .record_release(&"east".into(), release)
            .await
            .unwrap();
    };
    let blames = |refusal: Refusal, name| {
        refusal
            .to_string()
            .contains(&format!("cluster {name} is at level"))
    };
    assert!(blames(create().await.unwrap_err(), "west"));
    west.clusters
        .raise_format_level(async { Some(FormatLevel::V4) })
        .await
        .unwrap();
    announce(FormatLevel::V3).await;
    assert!(blames(create().await.unwrap_err(), "east"));
    announce(FormatLevel::V4).await;
    create().await.unwrap().unwrap();

    announce(FormatLevel::V3).await;
    let failover = Update::of(Transition::activate("east"), Expected::Any);
    let refused = west.manager.update(&namespace.name, failover).await;
    assert!(blames(refused.unwrap_err(), "east"));
}
