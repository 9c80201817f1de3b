//! What the losing side of a forced failover did to runs that the winner has replaced or changed.

use std::{net::SocketAddr, sync::Arc};

use cluster_server::config::{NodeConfig, RedirectionPolicy};
use parking_lot::Mutex;
use proto_messages::temporal::api::{
    command::v1::{Command, StartChildWorkflowExecutionCommandAttributes, command::Attributes},
    common::v1::{Callback, Memo, Payload, WorkflowType, callback},
    enums::v1::{CallbackState, CommandType, EventType as E},
    schedule::v1::{Schedule, ScheduleAction, ScheduleState, schedule_action::Action},
    workflow::v1::NewWorkflowExecutionInfo,
    workflowservice::v1 as api,
};
use scenarios_sim::test_env::{listen_on_free_port, simulate};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::{
    pair::*,
    rejoin::{cancel, plan, status, terminate},
};
use crate::cluster::{Cluster, register, settings, start_with_worker, stop, until};

/// Stops replication both ways. West stays active until [`take_over`].
pub(super) async fn cut(west: &Cluster, east: &Cluster) {
    for (one, other) in [(west, east), (east, west)] {
        one.allow(other, true, false).await;
        streams_end(one).await;
    }
}

async fn streams_end(cluster: &Cluster) {
    until("the streams have ended", async || {
        let shards = status(cluster).await.shards;
        let mut readers = shards.iter().flat_map(|shard| &shard.remotes);
        readers.all(|reader| !reader.connected)
    })
    .await;
}

pub(super) async fn take_over(by: &Cluster, other: &Cluster) {
    by.fail_over_to(by.name).await;
    other.hears_of(by).await;
}

/// Resumes replication, and waits until each cluster has acknowledged all of the other's writes.
pub(super) async fn heal(west: &Cluster, east: &Cluster) {
    west.connect(east).await;
    east.connect(west).await;
    for cluster in [west, east, west] {
        until("all writes are acknowledged", async || {
            status(cluster).await.namespaces.is_empty()
        })
        .await;
    }
}

async fn count(cluster: &Cluster, id: &str, kind: E) -> usize {
    versions_of(&cluster.events(id, "").await, kind).len()
}

fn payload(text: &'static str) -> Payload {
    Payload {
        data: text.into(),
        ..Default::default()
    }
}

fn schedule_of(workflow_type: &str) -> Option<Schedule> {
    let workflow = NewWorkflowExecutionInfo {
        workflow_id: "bill".into(),
        workflow_type: Some(WorkflowType {
            name: workflow_type.into(),
        }),
        task_queue: queue("bill"),
        ..Default::default()
    };
    Some(Schedule {
        action: Some(ScheduleAction {
            action: Some(Action::StartWorkflow(workflow)),
        }),
        state: Some(ScheduleState {
            paused: true,
            ..Default::default()
        }),
        ..Default::default()
    })
}

impl Cluster {
    async fn create_schedule(&self, id: &str, workflow_type: &str) {
        let request = api::CreateScheduleRequest {
            namespace: "orders".into(),
            schedule_id: id.into(),
            schedule: schedule_of(workflow_type),
            ..Default::default()
        };
        self.workflows().create_schedule(request).await.unwrap();
    }

    /// Sets the workflow type, and a memo with one field of the same name.
    async fn update_schedule(&self, id: &str, workflow_type: &str) {
        let request = api::UpdateScheduleRequest {
            namespace: "orders".into(),
            schedule_id: id.into(),
            schedule: schedule_of(workflow_type),
            memo: Some(Memo {
                fields: [(workflow_type.to_owned(), payload("set"))].into(),
            }),
            ..Default::default()
        };
        self.workflows().update_schedule(request).await.unwrap();
    }

    /// Writes an event that changes nothing.
    async fn fork_schedule(&self, id: &str) {
        let request = api::PatchScheduleRequest {
            namespace: "orders".into(),
            schedule_id: id.into(),
            patch: Some(Default::default()),
            ..Default::default()
        };
        self.workflows().patch_schedule(request).await.unwrap();
    }

    async fn delete_schedule(&self, id: &str) {
        let request = api::DeleteScheduleRequest {
            namespace: "orders".into(),
            schedule_id: id.into(),
            identity: "ann".into(),
        };
        self.workflows().delete_schedule(request).await.unwrap();
    }

    /// The workflow type and the memo's field names.
    async fn schedule(&self, id: &str) -> Option<(String, Vec<String>)> {
        let request = api::DescribeScheduleRequest {
            namespace: "orders".into(),
            schedule_id: id.into(),
        };
        let found = self.workflows().describe_schedule(request).await;
        let found = found.ok()?.into_inner();
        let Action::StartWorkflow(workflow) = found.schedule?.action?.action?;
        let memo = found.memo.unwrap_or_default().fields.into_keys().collect();
        Some((workflow.workflow_type?.name, memo))
    }

    /// Completes the parent's next workflow task by starting `child`, and waits for that start.
    async fn start_child(&self, parent: &str, child: &str) {
        let attributes = StartChildWorkflowExecutionCommandAttributes {
            workflow_id: child.into(),
            workflow_type: Some(WorkflowType { name: "W".into() }),
            task_queue: queue(child),
            ..Default::default()
        };
        let attributes = Attributes::StartChildWorkflowExecutionCommandAttributes(attributes);
        let commands = command(CommandType::StartChildWorkflowExecution, attributes);
        self.work(parent, commands).await;
        until("the child is released", async || {
            count(self, child, E::WorkflowTaskScheduled).await == 1
        })
        .await;
    }
}

#[tokio::test]
async fn a_losing_termination_or_schedule_change_does_not_reach_a_newer_run_of_the_id() {
    simulate();
    let (west, east) = replicating().await;
    let workflows = ["terminated", "cancelled", "started-on-both"];
    for id in &workflows[..2] {
        west.begin(starting(id)).await;
    }
    for id in ["deleted", "updated"] {
        west.create_schedule(id, "Old").await;
        until("east has it", async || east.schedule(id).await.is_some()).await;
    }
    alike(&west, &east, &workflows[..2]).await;
    cut(&west, &east).await;
    west.begin(starting("started-on-both")).await;
    for id in workflows {
        west.signal(id).await;
    }
    terminate(&west, "terminated").await;
    cancel(&west, "cancelled").await;
    terminate(&west, "started-on-both").await;
    west.delete_schedule("deleted").await;
    west.update_schedule("updated", "OldChanged").await;
    take_over(&east, &west).await;
    for id in &workflows[..2] {
        terminate(&east, id).await;
    }
    for id in workflows {
        east.begin(starting(id)).await;
    }
    for id in ["deleted", "updated"] {
        east.delete_schedule(id).await;
        east.create_schedule(id, "New").await;
    }

    let planned = plan(&west, &east).await;
    let mut predicted = Vec::new();
    for run in planned["runs"].as_array().unwrap() {
        let id = run["workflow_id"].as_str().unwrap();
        let again = run["again"].as_array().unwrap().iter();
        predicted.extend(again.map(|again| (id, again["what"].as_str().unwrap())));
    }
    predicted.sort_unstable();
    let signals = ["cancelled", "started-on-both", "terminated"].map(|id| (id, "signal"));
    assert_eq!(predicted, signals, "{planned:#}");

    heal(&west, &east).await;
    for id in workflows {
        let kinds = [
            E::WorkflowExecutionSignaled,
            E::WorkflowExecutionCancelRequested,
            E::WorkflowExecutionTerminated,
        ];
        let events = east.events(id, "").await;
        let counts = kinds.map(|kind| versions_of(&events, kind).len());
        assert_eq!(counts, [1, 0, 0], "{id}");
    }
    for id in ["deleted", "updated"] {
        assert_eq!(
            east.schedule(id).await,
            Some(("New".into(), vec![])),
            "{id}"
        );
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn a_reapplied_schedule_update_brings_its_memo_unless_a_later_update_exists() {
    simulate();
    let (west, east) = replicating().await;
    for id in ["latest", "overtaken"] {
        west.create_schedule(id, "Old").await;
        west.update_schedule(id, "Before").await;
        let before = Some(("Before".into(), vec!["Before".into()]));
        until("east has it", async || east.schedule(id).await == before).await;
    }
    cut(&west, &east).await;
    for id in ["latest", "overtaken"] {
        west.update_schedule(id, "West").await;
    }
    take_over(&east, &west).await;
    east.update_schedule("overtaken", "East").await;
    east.fork_schedule("latest").await;
    heal(&west, &east).await;
    for cluster in [&east, &west] {
        for (id, last) in [("latest", "West"), ("overtaken", "East")] {
            let expected = Some((last.into(), vec![last.into()]));
            assert_eq!(cluster.schedule(id).await, expected, "{id}");
        }
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn a_losing_deletion_of_a_schedule_is_reapplied_unless_a_later_update_exists() {
    simulate();
    let (west, east) = replicating().await;
    for id in ["overtaken", "replaced", "latest"] {
        west.create_schedule(id, "Old").await;
        until("east has it", async || east.schedule(id).await.is_some()).await;
    }
    cut(&west, &east).await;
    west.update_schedule("latest", "West").await;
    for id in ["overtaken", "replaced", "latest"] {
        west.delete_schedule(id).await;
    }
    west.create_schedule("replaced", "West").await;
    take_over(&east, &west).await;
    for id in ["overtaken", "replaced"] {
        east.update_schedule(id, "East").await;
    }
    east.fork_schedule("latest").await;
    heal(&west, &east).await;
    for cluster in [&east, &west] {
        let updated = Some(("East".into(), vec!["East".into()]));
        assert_eq!(cluster.schedule("overtaken").await, updated);
        assert_eq!(cluster.schedule("replaced").await, updated);
        assert_eq!(cluster.schedule("latest").await, None);
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn a_third_cluster_gets_a_kept_run_back_although_the_deletion_reaches_it_last() {
    simulate();
    let (west, east) = connected().await;
    let north = start_with_worker("north", |_| {}).await;
    for other in [&west, &east] {
        north.connect(other).await;
        other.connect(&north).await;
    }
    register(&west, "orders", &["west", "east", "north"]).await;
    west.begin(starting("kept")).await;
    for standby in [&east, &north] {
        alike(&west, standby, &["kept"]).await;
    }
    for standby in [&east, &north] {
        standby.allow(&west, true, false).await;
        west.allow(standby, true, false).await;
    }
    streams_end(&west).await;
    let delete = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run("kept", ""),
    };
    west.workflows()
        .delete_workflow_execution(delete)
        .await
        .unwrap();
    until("west has deleted it", async || {
        west.events("kept", "").await.is_empty()
    })
    .await;
    take_over(&east, &west).await;
    north.hears_of(&east).await;
    west.connect(&east).await;
    east.connect(&west).await;
    alike(&east, &west, &["kept"]).await;
    heal(&west, &north).await;
    alike(&east, &north, &["kept"]).await;
    stop([west, east, north]).await;
}

pub fn continuing() -> Vec<Command> {
    let attributes =
        Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Default::default());
    command(CommandType::ContinueAsNewWorkflowExecution, attributes)
}

#[tokio::test]
async fn a_displaced_child_notifies_only_a_parent_that_waits_for_its_chain() {
    simulate();
    for fails_back in [false, true] {
        let (west, east) = replicating().await;
        for parent in ["forked", "of-chain"] {
            west.begin(starting(parent)).await;
        }
        west.start_child("of-chain", "chain").await;
        alike(&west, &east, &["forked", "of-chain", "chain"]).await;
        cut(&west, &east).await;
        for cluster in [&west, &east] {
            cluster.begin(starting(cluster.name)).await;
            cluster.start_child(cluster.name, "contested").await;
            cluster.start_child("forked", "twin").await;
            cluster.work("chain", continuing()).await;
            if cluster.name == "west" {
                take_over(&east, &west).await;
            }
        }
        heal(&west, &east).await;
        until("the displaced child's parent is notified", async || {
            count(&east, "west", E::ChildWorkflowExecutionTerminated).await == 1
        })
        .await;
        // West terminated the displaced runs as a standby, so their close tasks run only now.
        let active = if fails_back { &west } else { &east };
        if fails_back {
            fail_over(&east, &west, &["west", "east", "forked", "of-chain"]).await;
        }
        for (parent, child) in [
            ("east", "contested"),
            ("forked", "twin"),
            ("of-chain", "chain"),
        ] {
            active.work(child, completing()).await;
            until("the winning child's parent is notified", async || {
                active.describe(parent).await.pending_children.is_empty()
            })
            .await;
            let completed = count(active, parent, E::ChildWorkflowExecutionCompleted).await;
            assert_eq!(completed, 1, "{parent}");
        }
        stop([west, east]).await;
    }
}

/// Accepts completion callbacks, and records the path and the operation state of each.
async fn listen() -> (SocketAddr, Arc<Mutex<Vec<String>>>) {
    let listener = listen_on_free_port().await;
    let (address, calls) = (
        listener.address().unwrap(),
        Arc::new(Mutex::new(Vec::new())),
    );
    let recorded = calls.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).await.unwrap() > 0 {}
            let head = head.to_lowercase();
            let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
            let length = header("content-length: ").map_or(0, |n| n.parse().unwrap());
            stream.read_exact(&mut vec![0; length]).await.unwrap();
            let path = head.split(' ').nth(1).unwrap();
            let state = header("nexus-operation-state: ").unwrap();
            recorded.lock().push(format!("{path} {state}"));
            let response = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
            stream.write_all(response.as_bytes()).await.unwrap();
            stream.flush().await.unwrap();
        }
    });
    (address, calls)
}

#[tokio::test]
async fn a_displaced_run_invokes_the_callbacks_that_the_winner_does_not_serve() {
    simulate();
    let (address, calls) = listen().await;
    let folder = tempfile::tempdir().unwrap();
    let allowed = format!(r#"[{{"Pattern": "{address}", "AllowInsecure": true}}]"#);
    let values = [
        ("callback.allowedAddresses", allowed.as_str()),
        ("history.workflowIdReuseMinimalInterval", "0s"),
    ];
    let dynamic = settings(folder.path(), &values);
    let change = |config: &mut NodeConfig| {
        config.redirection = RedirectionPolicy::Noop;
        config.dynamic = dynamic.clone();
    };
    let west = start_with_worker("west", change).await;
    let east = start_with_worker("east", change).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    east.hears_of(&west).await;
    let calling = |id: &str, request_id: &str| api::StartWorkflowExecutionRequest {
        request_id: request_id.into(),
        completion_callbacks: vec![Callback {
            variant: Some(callback::Variant::Nexus(callback::Nexus {
                url: format!("http://{address}/{request_id}"),
                ..Default::default()
            })),
            ..Default::default()
        }],
        ..starting(id)
    };
    west.begin(calling("chain", "chain")).await;
    alike(&west, &east, &["chain"]).await;
    cut(&west, &east).await;
    let ids = ["contested", "retried", "chain"];
    let mut displaced = Vec::new();
    for cluster in [&west, &east] {
        cluster.begin(calling("contested", cluster.name)).await;
        cluster.begin(calling("retried", "retried")).await;
        cluster.work("chain", continuing()).await;
        if cluster.name == "west" {
            for id in ids {
                displaced.push(
                    west.describe(id)
                        .await
                        .workflow_execution_info
                        .unwrap()
                        .execution,
                );
            }
            take_over(&east, &west).await;
        }
    }
    heal(&west, &east).await;
    // West learns of the outcome, so it does not invoke them after another failover.
    for execution in displaced {
        until("the displaced run's callback is settled", async || {
            let request = api::DescribeWorkflowExecutionRequest {
                namespace: "orders".into(),
                execution: execution.clone(),
            };
            let found = west.workflows().describe_workflow_execution(request).await;
            let state = found.unwrap().into_inner().callbacks[0].state();
            matches!(state, CallbackState::Succeeded | CallbackState::Failed)
        })
        .await;
    }
    assert_eq!(*calls.lock(), ["/west failed"]);
    for id in ids {
        east.work(id, completing()).await;
    }
    until("the winners call back", async || calls.lock().len() == 4).await;
    calls.lock().sort();
    let expected = [
        "/chain succeeded",
        "/east succeeded",
        "/retried succeeded",
        "/west failed",
    ];
    assert_eq!(*calls.lock(), expected);
    stop([west, east]).await;
}
