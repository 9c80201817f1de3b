//! One task queue on several matching hosts.

use std::collections::BTreeSet;

use cluster_server::config::NodeConfig;
use futures::future::{Either, join_all, select};
use proto_messages::temporal::api::{common::v1::Priority, workflowservice::v1 as api};
use tokio::sync::mpsc;

use crate::cluster::*;

/// Two hosts that know of each other. With so many partitions, both have some.
async fn hosts(folder: &std::path::Path) -> [Cluster; 2] {
    let values = [
        ("matching.partitionsFromRate", "0"),
        ("matching.numTaskqueueReadPartitions", "32"),
        ("matching.numTaskqueueWritePartitions", "32"),
    ];
    let dynamic = settings(folder, &values);
    let change = |config: &mut NodeConfig| {
        config.membership.alone = false;
        config.dynamic = dynamic.clone();
    };
    let first = start("west", change).await;
    register(&first, "orders", &[]).await;
    let second = first.another_matching_host(change).await;
    let list = api::ListTaskQueuePartitionsRequest {
        namespace: "orders".into(),
        task_queue: poll_request().task_queue,
    };
    until("both have partitions", async || {
        let listed = first
            .workflows()
            .list_task_queue_partitions(list.clone())
            .await;
        let partitions = listed.unwrap().into_inner().workflow_task_queue_partitions;
        assert_eq!(partitions[1].key, "/_sys/orders/1");
        BTreeSet::from_iter(partitions.into_iter().map(|p| p.owner_host_name)).len() == 2
    })
    .await;
    [first, second]
}

async fn polled(cluster: &Cluster) -> String {
    let task = cluster
        .workflows()
        .poll_workflow_task_queue(within(poll_request(), 60_000))
        .await;
    task.unwrap()
        .into_inner()
        .workflow_execution
        .unwrap_or_default()
        .workflow_id
}

#[tokio::test]
async fn a_busy_queue_uses_every_host() {
    let folder = tempfile::tempdir().unwrap();
    let hosts = hosts(folder.path()).await;
    let (got, mut gotten) = mpsc::unbounded_channel();
    let workers =
        join_all((0..100).map(|_| async { while got.send(polled(&hosts[0]).await).is_ok() {} }));
    let mut round = 0;
    let load = until("both hosts hand out tasks", async || {
        round += 1;
        let mut open = BTreeSet::from_iter((0..40).map(|n| format!("{round}-{n}")));
        let start = async |id: &String| {
            hosts[0]
                .workflows()
                .start_workflow_execution(start_request(id))
                .await
                .unwrap()
        };
        join_all(open.iter().map(start)).await;
        while !open.is_empty() {
            open.remove(&gotten.recv().await.unwrap());
        }
        hosts.iter().all(|host| host.metric("poll_success") > 0.0)
    });
    assert!(matches!(
        select(Box::pin(load), workers).await,
        Either::Left(_)
    ));
    stop(hosts).await;
}

#[tokio::test]
async fn a_backlog_has_one_order_however_many_partitions_there_are() {
    let folder = tempfile::tempdir().unwrap();
    let hosts = hosts(folder.path()).await;
    for priority_key in [5, 2, 4, 1, 3] {
        let mut request = start_request(&priority_key.to_string());
        request.priority = Some(Priority {
            priority_key,
            ..Default::default()
        });
        hosts[0]
            .workflows()
            .start_workflow_execution(request)
            .await
            .unwrap();
    }
    hosts[0]
        .wait_for_backlog(poll_request().task_queue, 5)
        .await;
    for expected in ["1", "2", "3", "4", "5"] {
        assert_eq!(polled(&hosts[0]).await, expected);
    }
    stop(hosts).await;
}
