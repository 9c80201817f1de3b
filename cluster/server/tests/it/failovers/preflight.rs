//! The facts behind the checks, and the loss window.

use cluster_shard::TaskDlq;
use proto_messages::{
    temporal::api::workflowservice::v1::{
        RespondWorkflowTaskCompletedRequest, SignalWorkflowExecutionRequest,
    },
    time,
};
use proto_replication::{
    meridian::replication::v1::DeadLetter,
    temporal::server::api::adminservice::v1::CloseShardRequest,
};
use replication_peer::dlq::ReplicationDlq;
use scenarios_sim::test_env::{env, simulate};
use serde_json::json;

use super::*;
use crate::{
    cluster::{poll_request, start_request, start_with_worker, start_with_worker_on, stop, within},
    http::json_of,
};

async fn not_passed(cluster: &Cluster) -> Vec<Value> {
    let report = cli(cluster, "preflight --to east").await.1;
    let checks = report["checks"].as_array().unwrap().iter();
    checks
        .filter(|c| c["status"] != "pass")
        .map(|c| c["name"].clone())
        .collect()
}

#[tokio::test]
async fn a_worker_counts_in_the_cluster_that_it_connects_to() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let poll = |cluster: &Cluster| {
        let mut client = cluster.workflows();
        tokio::spawn(async move {
            client
                .poll_workflow_task_queue(within(poll_request(), 60_000))
                .await
        })
    };
    expect(&west, 0, "preflight --to east --strict").await;
    let in_west = poll(&west);
    until("east has no worker", async || {
        not_passed(&east).await == ["workers"]
    })
    .await;
    expect(&west, 0, "preflight --to east").await;
    for command in ["preflight", "namespace switchover", "namespace failover"] {
        expect(&west, 1, &format!("{command} --to east --strict")).await;
    }
    let in_east = poll(&east);
    until("east has a worker", async || {
        not_passed(&west).await.is_empty()
    })
    .await;
    in_west.abort();
    in_east.abort();
    stop([west, east]).await;
}

#[tokio::test]
async fn drift_and_dead_letters_are_found_in_the_other_cluster() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[("limit.maxIDLength", "500")]).await;
    assert_eq!(not_passed(&west).await, ["settings"]);

    register(&west, "local", &[]).await;
    let worker = json!({"namespace": "local", "taskQueue": "billing"});
    let create = async |name: &str, target: Value| {
        let endpoint = json!({"spec": {"name": name, "target": target}}).to_string();
        let created = json_of(&west, "POST /cluster/nexus/endpoints", &endpoint).await;
        assert_eq!(created.0, 200, "{}", created.1);
    };
    create("billing", json!({"worker": worker})).await;
    assert_eq!(not_passed(&east).await, ["settings"]);
    create(
        "payments",
        json!({"external": {"url": "http://payments.invalid"}}),
    )
    .await;
    assert_eq!(not_passed(&east).await, ["settings", "nexus-endpoints"]);

    let queues = &east.store.queue;
    let timers = TaskDlq::new(queues.clone(), "east".into()).queue_name(2);
    queues.queue_enqueue(&timers, "task".into()).await.unwrap();
    assert_eq!(
        not_passed(&west).await,
        ["task-dlq", "settings", "nexus-endpoints"]
    );

    let letter = DeadLetter {
        source_cluster: "west".into(),
        ..Default::default()
    };
    ReplicationDlq::new(queues.clone(), "east".into())
        .put(&letter)
        .await
        .unwrap();
    assert!(not_passed(&west).await.contains(&"replication-dlq".into()));
    assert_eq!(
        cli(&east, "preflight --to east").await.1["loss_window"],
        Value::Null
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn a_pair_that_cannot_replicate_back_has_a_warning() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    // Without its worker service, west pulls nothing.
    let west = west.restart(|_| {}).await;
    east.connect(&west).await;
    until("only the way back fails", async || {
        not_passed(&west).await.contains(&"reverse-streams".into())
            && cli(&west, "preflight --to east").await.0 == 0
    })
    .await;
    expect(&west, 0, "namespace switchover --to east --dry-run").await;
    stop([west, east]).await;
}

#[tokio::test]
async fn pair_connect_updates_the_record_of_a_rebuilt_cluster() {
    simulate();
    // For an unspecified address, the command registers the one that it has dialled.
    let start = |name| {
        start_with_worker(name, |config| {
            config.cluster.rpc_address = "0.0.0.0:0".into()
        })
    };
    let west = start("west").await;
    let lost = start("east").await;
    west.connect(&lost).await;
    stop([lost]).await;

    let east = start("east").await;
    let (said, mut printed) = tokio::sync::mpsc::unbounded_channel();
    let inside = Inside {
        channel: west.channel.clone(),
        others: [(east.address.clone(), east.channel.clone())].into(),
        said,
        now: Box::new(wall_time),
    };
    let line = format!(
        "pair connect -n orders --address {} --also {}",
        west.address, east.address
    );
    let code = run_inside(line.split(' ').map(str::to_owned), inside).await;
    let printed = String::from_iter(std::iter::from_fn(|| printed.try_recv().ok()));
    assert_eq!(code, ExitCode::SUCCESS, "{printed}");
    assert!(printed.contains("connected west to east"), "{printed}");
    until("every check passes", async || {
        not_passed(&west).await.is_empty()
    })
    .await;
    stop([west, east]).await;
}

fn now_ms() -> i64 {
    env().clock.now_millis()
}

fn unix_ms(text: &Value) -> i64 {
    time::from_rfc3339(text.as_str().unwrap()).unwrap().millis()
}

async fn window_ms(east: &Cluster, field: &str) -> i64 {
    let report = cli(east, "preflight --to east").await.1;
    unix_ms(&report["loss_window"][field])
}

#[tokio::test]
async fn the_window_covers_a_buffered_signal_even_after_its_shard_is_reloaded() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let (mut client, mut start) = (west.workflows(), start_request("a"));
    start.workflow_task_timeout.get_or_insert_default().seconds = 120;
    client.start_workflow_execution(start).await.unwrap();
    let task = client
        .poll_workflow_task_queue(within(poll_request(), 30_000))
        .await
        .unwrap()
        .into_inner();
    let signal = SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: task.workflow_execution,
        signal_name: "paid".into(),
        ..Default::default()
    };
    client.signal_workflow_execution(signal).await.unwrap();
    let acknowledged = now_ms();
    let assert_covered = async || {
        for _ in 0..3 {
            let since = now_ms();
            until("a new sample", async || {
                since < window_ms(&east, "last_heard").await
            })
            .await;
        }
        assert!(window_ms(&east, "complete_through").await <= acknowledged);
    };
    assert_covered().await;
    for shard_id in 1..=4 {
        west.admin()
            .close_shard(CloseShardRequest { shard_id })
            .await
            .unwrap();
    }
    west.describe("a").await;
    assert_covered().await;

    let completion = RespondWorkflowTaskCompletedRequest {
        task_token: task.task_token,
        ..Default::default()
    };
    client
        .respond_workflow_task_completed(completion)
        .await
        .unwrap();
    until("the window moves", async || {
        acknowledged < window_ms(&east, "complete_through").await
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_restarted_standby_forecasts_alone_and_enforces_the_window() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    stop([west]).await;
    let east = east.restart(|_| {}).await;
    let report = expect(&east, 3, "preflight --to east").await;
    let start = &report["loss_window"]["complete_through"];
    let end = unix_ms(start) + report["loss_window"]["length_ms"].as_i64().unwrap();
    // Both terms are rounded down.
    assert!(unix_ms(&report["time"]) <= end + 2, "{report:#}");
    expect(
        &east,
        1,
        "namespace failover --to east --accept-loss-window 1ms",
    )
    .await;
    expect(
        &east,
        0,
        "namespace failover --to east --accept-loss-window 1h",
    )
    .await;
    let records = expect(&east, 0, "failover list").await;
    assert_eq!(
        [&records[0]["outcome"], &records[1]["outcome"]],
        ["done", "refused"]
    );
    assert_eq!(
        &records[0]["preflight"]["loss_window"]["complete_through"],
        start
    );
    stop([east]).await;
}

#[tokio::test]
async fn the_window_waits_for_writes_that_the_active_cluster_inherited() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let north = start_with_worker("north", |_| {}).await;
    for other in [&west, &east] {
        other.connect(&north).await;
        north.connect(other).await;
    }
    expect(&west, 0, "namespace update --clusters west,east,north").await;
    until("north is ready", async || {
        cli(&west, "preflight --to north").await.0 == 0
    })
    .await;

    // East misses west's last write.
    let store = east.store.clone();
    stop([east]).await;
    west.first_task("inherited").await;
    until("north has the run", async || north.runs().await.len() == 1).await;
    stop([west]).await;
    north.fail_over_to("north").await;
    let east = start_with_worker_on("east", store).await;
    north.connect(&east).await;

    until("east has a window under north", async || {
        let report = cli(&east, "preflight --to east").await.1;
        report["from"] == "north" && report["loss_window"].is_object()
    })
    .await;
    assert_eq!(east.runs().await.len(), 1);
    stop([east, north]).await;
}
