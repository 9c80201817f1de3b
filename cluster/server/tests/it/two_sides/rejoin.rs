//! `meridian namespace rejoin --plan` has rules of its own, since commands know nothing of servers. Here they meet what servers do.

use std::{collections::BTreeMap, process::ExitCode};

use cluster_cli::{Inside, run_inside};
use proto_messages::temporal::api::{
    command::v1::command::Attributes,
    enums::v1::{CommandType, EventType},
    history::v1::HistoryEvent,
    workflowservice::v1 as api,
};
use proto_replication::meridian::replication::v1::{
    GetReplicationStatusRequest, GetReplicationStatusResponse,
};
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use scenarios_sim::test_env::{simulate, wall_time};
use serde_json::Value;

use super::{pair::*, updates::accept};
use crate::cluster::{Cluster, stop, until};

/// Begun before the cut.
const BEFORE: [&str; 12] = [
    "untouched",
    "behind",
    "only-east",
    "diverged",
    "sent-to-both",
    "a",
    "cancelled",
    "terminated",
    "completed-in-west",
    "completed-in-east",
    "terminated-in-east",
    "continued",
];

/// What is delivered again, as the plan calls it and as it arrives.
const KINDS: [(&str, EventType); 4] = [
    ("signal", EventType::WorkflowExecutionSignaled),
    ("update", EventType::WorkflowExecutionUpdateAdmitted),
    (
        "cancel request",
        EventType::WorkflowExecutionCancelRequested,
    ),
    ("termination", EventType::WorkflowExecutionTerminated),
];

pub(super) async fn plan(at: &Cluster, also: &Cluster) -> Value {
    let (said, mut lines) = tokio::sync::mpsc::unbounded_channel();
    let inside = Inside {
        channel: at.channel.clone(),
        others: [("other".to_owned(), also.channel.clone())].into(),
        said,
        now: Box::new(wall_time),
    };
    let line = "namespace rejoin --plan --also other --namespace orders --output json";
    let code = run_inside(line.split(' ').map(str::to_owned), inside).await;
    let printed = lines.recv().await.unwrap();
    assert_eq!(code, ExitCode::SUCCESS, "{printed}");
    serde_json::from_str(&printed).unwrap()
}

async fn signal_once(cluster: &Cluster, id: &str) {
    let request = api::SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run(id, ""),
        signal_name: "once".into(),
        request_id: "once".into(),
        ..Default::default()
    };
    cluster
        .workflows()
        .signal_workflow_execution(request)
        .await
        .unwrap();
}

pub(super) async fn cancel(cluster: &Cluster, id: &str) {
    let request = api::RequestCancelWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run(id, ""),
        ..Default::default()
    };
    cluster
        .workflows()
        .request_cancel_workflow_execution(request)
        .await
        .unwrap();
}

pub(super) async fn terminate(cluster: &Cluster, id: &str) {
    let request = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run(id, ""),
        identity: "ann".into(),
        ..Default::default()
    };
    cluster
        .workflows()
        .terminate_workflow_execution(request)
        .await
        .unwrap();
}

async fn write_in_west(west: &Cluster) {
    for id in ["new", "twice"] {
        west.begin(starting(id)).await;
    }
    for id in [
        "behind",
        "diverged",
        "diverged",
        "twice",
        "completed-in-west",
        "completed-in-east",
        "terminated-in-east",
        "continued",
    ] {
        west.signal(id).await;
    }
    signal_once(west, "sent-to-both").await;
    accept(west, "update").await;
    cancel(west, "cancelled").await;
    terminate(west, "terminated").await;
    west.work("completed-in-west", completing()).await;
    let anew = Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Default::default());
    west.work(
        "continued",
        command(CommandType::ContinueAsNewWorkflowExecution, anew),
    )
    .await;
}

async fn write_in_east(east: &Cluster) {
    east.begin(starting("twice")).await;
    for id in [
        "only-east",
        "diverged",
        "a",
        "cancelled",
        "terminated",
        "completed-in-west",
        "completed-in-east",
        "continued",
    ] {
        east.signal(id).await;
    }
    signal_once(east, "sent-to-both").await;
    terminate(east, "terminated-in-east").await;
    east.work("completed-in-east", completing()).await;
}

/// Two clusters of which east has been made active, and neither has what the other wrote last.
async fn apart() -> (Cluster, Cluster) {
    let (west, east) = replicating().await;
    for id in BEFORE {
        west.begin(starting(id)).await;
        west.work(id, Vec::new()).await;
    }
    alike(&west, &east, &BEFORE).await;
    for (one, other) in [(&west, &east), (&east, &west)] {
        one.allow(other, true, false).await;
        until("the streams have ended", async || {
            let shards = status(one).await.shards;
            shards
                .iter()
                .flat_map(|shard| &shard.remotes)
                .all(|reader| !reader.connected)
        })
        .await;
    }
    write_in_west(&west).await;
    east.fail_over_to("east").await;
    west.hears_of(&east).await;
    write_in_east(&east).await;
    (west, east)
}

/// How many events of each kind east has written.
fn written_by_east(events: &[HistoryEvent]) -> [usize; 4] {
    KINDS.map(|(_, kind)| {
        versions_of(events, kind)
            .into_iter()
            .filter(|v| *v == 2)
            .count()
    })
}

#[tokio::test]
async fn the_plan_of_a_rejoin_is_what_happens() {
    simulate();
    let (west, east) = apart().await;
    let planned = plan(&west, &east).await;
    assert_eq!(planned, plan(&east, &west).await);
    let runs = planned["runs"].as_array().unwrap();
    let text = |run: &Value, key: &str| run[key].as_str().unwrap().to_owned();
    let told = runs.iter().map(|run| {
        let (id, class, wins) = (
            text(run, "workflow_id"),
            text(run, "class"),
            text(run, "wins"),
        );
        format!(
            "{id} {class} {wins} {}",
            run["again"].as_array().unwrap().len()
        )
    });
    let expected = [
        "completed-in-east closed_on_one_side east 1",
        "completed-in-west closed_on_one_side east 1",
        "continued closed_on_one_side east 1",
        "terminated closed_on_one_side east 1",
        "terminated-in-east closed_on_one_side east 0",
        "twice started_on_both east 1",
        "a diverged east 1",
        "cancelled diverged east 1",
        "continued diverged east 0",
        "diverged diverged east 2",
        "sent-to-both diverged east 0",
        "behind behind west 0",
        "new behind west 0",
    ];
    assert_eq!(told.collect::<Vec<_>>(), expected, "{planned:#}");

    // By workflow id: the history that wins, its run, whether that is reset, and what east will have written in it.
    let mut outcomes = BTreeMap::new();
    for run in runs {
        let (id, winner) = (
            text(run, "workflow_id"),
            if run["wins"] == "west" { &west } else { &east },
        );
        let (history, run_id) = (winner.events(&id, "").await, current_run(winner, &id).await);
        let written = written_by_east(&history);
        let (.., written) =
            outcomes
                .entry(id)
                .or_insert((history, run_id, run["reopens"] == true, written));
        for again in run["again"].as_array().unwrap() {
            written[KINDS
                .iter()
                .position(|(what, _)| again["what"] == *what)
                .unwrap()] += 1;
        }
    }
    west.connect(&east).await;
    east.connect(&west).await;
    // Events are delivered again before they are acknowledged.
    until("east has acknowledged all that west wrote", async || {
        status(&west).await.namespaces.is_empty()
    })
    .await;
    assert_eq!(plan(&west, &east).await["runs"], Value::Array(Vec::new()));
    for (id, (history, run_id, reopens, written)) in outcomes {
        alike(&west, &east, &[&id]).await;
        assert!(
            east.events(&id, &run_id).await.starts_with(&history),
            "{id}"
        );
        assert_eq!(current_run(&east, &id).await != run_id, reopens, "{id}");
        assert_eq!(
            written_by_east(&east.events(&id, "").await),
            written,
            "{id}"
        );
    }
    stop([west, east]).await;
}

async fn current_run(cluster: &Cluster, id: &str) -> String {
    let info = cluster.describe(id).await.workflow_execution_info.unwrap();
    info.execution.unwrap().run_id
}

pub(super) async fn status(cluster: &Cluster) -> GetReplicationStatusResponse {
    let request = GetReplicationStatusRequest {
        by_namespace: true,
        ..Default::default()
    };
    let mut client = ReplicationExtensionServiceClient::new(cluster.channel.clone());
    client
        .get_replication_status(request)
        .await
        .unwrap()
        .into_inner()
}
