//! One task queue on several matching hosts.

use std::collections::BTreeSet;

use cluster_server::config::NodeConfig;
use futures::future::{Either, join_all, select};
use proto_messages::temporal::api::{common::v1::Priority, workflowservice::v1 as api};
use proto_replication::temporal::server::api::adminservice::v1::GetTaskQueueUserDataRequest;
use scenarios_sim::test_env::simulate;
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
    simulate();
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
    simulate();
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

#[tokio::test]
async fn a_backlog_stays_when_fairness_is_switched_on_and_off() {
    simulate();
    let mut west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    for (n, id) in (1..).zip(["a1", "a2", "a3", "a4", "b1", "b2"]) {
        let mut request = start_request(id);
        request.priority.get_or_insert_default().fairness_key = id[..1].into();
        request.workflow_task_timeout = std::time::Duration::from_secs(120).try_into().ok();
        west.workflows()
            .start_workflow_execution(request)
            .await
            .unwrap();
        until("it is stored", async || {
            west.metric("meridian_matching_backlog_appends_total") == f64::from(n)
        })
        .await;
    }
    let folder = tempfile::tempdir().unwrap();
    for (is_on, expected) in [("true", ["a1", "b1", "a2"]), ("false", ["a3", "a4", "b2"])] {
        let dynamic = settings(folder.path(), &[("matching.enableFairness", is_on)]);
        west = west.restart(|config| config.dynamic = dynamic).await;
        for id in expected {
            assert_eq!(polled(&west).await, id);
        }
    }
    stop([west]).await;
}

#[tokio::test]
async fn the_task_of_a_terminated_run_leaves_a_backlog_without_pollers() {
    simulate();
    let west = start("west", |_| {}).await;
    register(&west, "orders", &[]).await;
    for (count, id) in [(1, "terminated"), (2, "open")] {
        west.workflows()
            .start_workflow_execution(start_request(id))
            .await
            .unwrap();
        west.wait_for_backlog(poll_request().task_queue, count)
            .await;
    }
    let mut terminate = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    terminate
        .workflow_execution
        .get_or_insert_default()
        .workflow_id = "terminated".into();
    west.workflows()
        .terminate_workflow_execution(terminate)
        .await
        .unwrap();
    // The clock is simulated.
    tokio::time::sleep(std::time::Duration::from_secs(40)).await;
    west.wait_for_backlog(poll_request().task_queue, 1).await;
    assert_eq!(polled(&west).await, "open");
    stop([west]).await;
}

#[tokio::test]
async fn every_host_knows_what_a_queue_is_configured_with() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let hosts = hosts(folder.path()).await;
    let update = api::UpdateTaskQueueConfigRequest {
        namespace: "orders".into(),
        task_queue: "orders".into(),
        set_fairness_weight_overrides: [("a".to_owned(), 2.0)].into(),
        ..Default::default()
    };
    let updated = hosts[0].workflows().update_task_queue_config(update).await;
    let config = updated.unwrap().into_inner().config.unwrap();
    for host in &hosts {
        let read = GetTaskQueueUserDataRequest {
            namespace: "orders".into(),
            task_queue: "orders".into(),
            ..Default::default()
        };
        let told = host.admin().get_task_queue_user_data(read).await.unwrap();
        assert_eq!(told.into_inner().user_data.unwrap().config.unwrap(), config);
    }
    stop(hosts).await;
}
