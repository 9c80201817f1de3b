//! The ledger of a forced failover, read from both clusters.

use proto_failover::meridian::failover::v1::{
    AcceptLedgerRequest, CoverageState, Disposition, GetLedgerRequest, GetLedgerResponse,
    LedgerEntry, SideEffect,
};
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_messages::temporal::api::{
    command::v1::{
        Command, ScheduleActivityTaskCommandAttributes,
        StartChildWorkflowExecutionCommandAttributes, command::Attributes,
    },
    common::v1::{ActivityType, WorkflowType},
    enums::v1::{CommandType, EventType as E},
    workflowservice::v1 as api,
};
use proto_replication::temporal::server::api::adminservice::v1::DeleteWorkflowExecutionRequest;
use scenarios_sim::test_env::simulate;

use super::{
    losing_side::{cut, heal, take_over},
    pair::*,
    rejoin::terminate,
};
use crate::cluster::{Cluster, stop, until};

async fn ledger(cluster: &Cluster, workflow_id: &str) -> GetLedgerResponse {
    let request = GetLedgerRequest {
        namespace: "orders".into(),
        workflow_id: workflow_id.into(),
        ..Default::default()
    };
    let mut client = FailoverServiceClient::new(cluster.channel.clone());
    client.get_ledger(request).await.unwrap().into_inner()
}

/// Omits the workflow tasks that were pending at the failover, which only its target lists.
pub(super) async fn late_entries(cluster: &Cluster, workflow_id: &str) -> Vec<LedgerEntry> {
    let mut entries = ledger(cluster, workflow_id).await.entries;
    entries.retain(|e| {
        (e.event_type(), e.disposition()) != (E::WorkflowTaskScheduled, Disposition::Kept)
    });
    entries
}

/// Returns the entries that show an activity or local activity that may run twice.
async fn repeated(cluster: &Cluster, workflow_id: &str) -> Vec<(String, Disposition)> {
    let entries = ledger(cluster, workflow_id).await.entries.into_iter();
    let listed = entries.filter(|e| e.side_effect() == SideEffect::ActivityMayRunTwice);
    listed.map(|e| (e.name.clone(), e.disposition())).collect()
}

async fn wait_until_complete(cluster: &Cluster) {
    until("the ledger is complete", async || {
        ledger(cluster, "").await.coverage[0].state() == CoverageState::Complete
    })
    .await;
}

fn charging() -> Vec<Command> {
    let attributes = ScheduleActivityTaskCommandAttributes {
        activity_id: "charge".into(),
        activity_type: Some(ActivityType {
            name: "charge".into(),
        }),
        task_queue: queue("activities"),
        start_to_close_timeout: Some(prost_types::Duration {
            seconds: 600,
            nanos: 0,
        }),
        ..Default::default()
    };
    let attributes = Attributes::ScheduleActivityTaskCommandAttributes(attributes);
    command(CommandType::ScheduleActivityTask, attributes)
}

fn starting_child(id: &str) -> Vec<Command> {
    let attributes = StartChildWorkflowExecutionCommandAttributes {
        workflow_id: id.into(),
        workflow_type: Some(WorkflowType {
            name: "child".into(),
        }),
        task_queue: queue(id),
        ..Default::default()
    };
    let attributes = Attributes::StartChildWorkflowExecutionCommandAttributes(attributes);
    command(CommandType::StartChildWorkflowExecution, attributes)
}

#[tokio::test]
async fn tasks_in_flight_are_listed_although_the_old_cluster_never_returns() {
    simulate();
    let (west, east) = replicating().await;
    for id in ["activity", "task"] {
        west.begin(starting(id)).await;
    }
    west.work("activity", charging()).await;
    alike(&west, &east, &["activity", "task"]).await;
    stop([west]).await;
    east.fail_over_to(east.name).await;
    for (id, name) in [
        ("activity", "charge"),
        ("task", "local activities of workflow task 2"),
    ] {
        until(&format!("{name} is listed"), async || {
            repeated(&east, id).await == [(name.to_owned(), Disposition::Kept)]
        })
        .await;
    }
    stop([east]).await;
}

#[tokio::test]
async fn a_lost_workflow_task_is_listed_only_if_it_did_not_complete() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("order")).await;
    west.work("order", Vec::new()).await;
    alike(&west, &east, &["order"]).await;
    cut(&west, &east).await;
    west.signal("order").await;
    west.work("order", Vec::new()).await;
    west.signal("order").await;
    take_over(&east, &west).await;
    east.signal("order").await;
    heal(&west, &east).await;
    wait_until_complete(&east).await;
    let name = "local activities of workflow task 10".to_owned();
    assert_eq!(
        repeated(&east, "order").await,
        [(name, Disposition::Superseded)]
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn the_activities_of_a_child_are_listed_only_if_its_start_lost() {
    simulate();
    let (west, east) = replicating().await;
    for parent in ["replicated", "diverged"] {
        west.begin(starting(parent)).await;
    }
    west.work("replicated", starting_child("wanted")).await;
    alike(&west, &east, &["replicated", "diverged"]).await;
    cut(&west, &east).await;
    west.work("diverged", starting_child("orphan")).await;
    for child in ["wanted", "orphan"] {
        west.work(child, [charging(), completing()].concat()).await;
    }
    take_over(&east, &west).await;
    east.signal("diverged").await;
    heal(&west, &east).await;
    wait_until_complete(&east).await;
    let charge = ("charge".to_owned(), Disposition::Kept);
    assert!(repeated(&east, "orphan").await.contains(&charge));
    assert!(!repeated(&east, "wanted").await.contains(&charge));
    stop([west, east]).await;
}

#[tokio::test]
async fn a_finished_run_is_kept_although_the_winner_started_its_workflow_id() {
    simulate();
    let (west, east) = replicating().await;
    cut(&west, &east).await;
    west.begin(starting("order")).await;
    west.work("order", [charging(), completing()].concat())
        .await;
    take_over(&east, &west).await;
    east.begin(starting("order")).await;
    heal(&west, &east).await;
    wait_until_complete(&east).await;
    let entries = late_entries(&east, "order").await;
    let found = entries.iter().map(|e| (e.event_type(), e.disposition()));
    let kinds = [
        E::WorkflowExecutionStarted,
        E::WorkflowTaskCompleted,
        E::ActivityTaskScheduled,
        E::WorkflowExecutionCompleted,
    ];
    assert_eq!(
        Vec::from_iter(found),
        kinds.map(|kind| (kind, Disposition::Kept))
    );
    assert_eq!(entries[2].side_effect(), SideEffect::ActivityMayRunTwice);
    stop([west, east]).await;
}

#[tokio::test]
async fn each_late_write_gets_a_disposition_in_both_clusters() {
    simulate();
    let (west, east) = replicating().await;
    let ids = ["behind", "diverged", "ended", "completed"];
    for id in ids {
        west.begin(starting(id)).await;
    }
    alike(&west, &east, &ids).await;
    cut(&west, &east).await;
    for id in &ids[..3] {
        west.signal(id).await;
    }
    west.work("completed", completing()).await;
    take_over(&east, &west).await;
    east.signal("diverged").await;
    east.signal("completed").await;
    terminate(&east, "ended").await;
    let waiting = ledger(&east, "").await;
    assert_eq!(late_entries(&east, "").await, []);
    assert_eq!(waiting.coverage[0].state(), CoverageState::Waiting);

    heal(&west, &east).await;
    for cluster in [&east, &west] {
        until("all entries are stored", async || {
            late_entries(cluster, "").await.len() == 6
        })
        .await;
        let entries = late_entries(cluster, "").await;
        let found: Vec<_> = entries
            .iter()
            .map(|e| {
                (
                    &*e.workflow_id,
                    e.event_type(),
                    e.disposition(),
                    e.side_effect(),
                )
            })
            .collect();
        use {
            Disposition::*,
            SideEffect::{WorkerNeedsRestart, WorkflowReopened},
        };
        let none = SideEffect::Unspecified;
        let expected = [
            ("behind", E::WorkflowExecutionSignaled, Kept, none),
            (
                "completed",
                E::WorkflowTaskStarted,
                Superseded,
                WorkerNeedsRestart,
            ),
            ("completed", E::WorkflowTaskCompleted, Superseded, none),
            (
                "completed",
                E::WorkflowExecutionCompleted,
                Superseded,
                WorkflowReopened,
            ),
            ("diverged", E::WorkflowExecutionSignaled, Reapplied, none),
            ("ended", E::WorkflowExecutionSignaled, Discarded, none),
        ];
        assert_eq!(found, expected, "{}", cluster.name);
    }
    let diverged = late_entries(&east, "diverged").await;
    let signals = east.events("diverged", "").await;
    assert_eq!(
        diverged[0].reapplied_event_id,
        signals.last().unwrap().event_id
    );
    assert_eq!(diverged[0].operation_id, waiting.coverage[0].operation_id);
    stop([west, east]).await;
}

async fn delete(cluster: &Cluster, id: &str) {
    let request = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run(id, ""),
    };
    let deleted = cluster.workflows().delete_workflow_execution(request).await;
    deleted.unwrap();
    until("the run is deleted", async || {
        cluster.events(id, "").await.is_empty()
    })
    .await;
}

#[tokio::test]
async fn writes_that_a_deletion_erased_in_the_old_cluster_are_listed() {
    simulate();
    let (west, east) = replicating().await;
    let ids = ["by-west", "by-east", "untouched"];
    for id in ids {
        west.begin(starting(id)).await;
    }
    alike(&west, &east, &ids).await;
    // Waits for the acknowledgements, so that west sends no start again.
    heal(&west, &east).await;
    cut(&west, &east).await;
    west.signal("by-west").await;
    west.signal("by-east").await;
    delete(&west, "by-west").await;
    take_over(&east, &west).await;
    east.signal("by-west").await;
    delete(&east, "by-east").await;
    delete(&east, "untouched").await;
    // As if east's deletion arrived before west could send anything.
    let request = DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution: run("by-east", ""),
        ..Default::default()
    };
    west.admin()
        .delete_workflow_execution(request)
        .await
        .unwrap();
    heal(&west, &east).await;
    wait_until_complete(&east).await;
    for id in ["by-west", "by-east"] {
        let entries = late_entries(&east, id).await;
        let first = entries.first().map(|e| (&*e.name, e.disposition()));
        let expected = ("deleted events from 3", Disposition::Discarded);
        assert_eq!(first, Some(expected), "{id}");
    }
    assert_eq!(late_entries(&east, "untouched").await, []);
    stop([west, east]).await;
}

#[tokio::test]
async fn an_activity_whose_branch_loses_after_a_failback_is_listed() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("order")).await;
    alike(&west, &east, &["order"]).await;
    cut(&west, &east).await;
    west.work("order", charging()).await;
    take_over(&east, &west).await;
    east.work("order", charging()).await;
    // West writes no event under its new version, so east's branch still wins.
    take_over(&west, &east).await;
    heal(&west, &east).await;
    until("the losing activity is listed", async || {
        let lost = ("charge".to_owned(), Disposition::Superseded);
        repeated(&west, "order").await.contains(&lost)
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn an_operator_can_accept_an_incomplete_ledger() {
    simulate();
    let (west, east) = replicating().await;
    cut(&west, &east).await;
    take_over(&east, &west).await;
    let accept = async |operation_id: String| {
        let request = AcceptLedgerRequest {
            namespace: "orders".into(),
            operation_id,
        };
        let mut client = FailoverServiceClient::new(east.channel.clone());
        client.accept_ledger(request).await
    };
    let unknown = accept("other".into()).await.unwrap_err();
    assert_eq!(unknown.code(), tonic::Code::InvalidArgument);
    let id = ledger(&east, "").await.coverage.remove(0).operation_id;
    accept(id).await.unwrap();
    let coverage = ledger(&east, "").await.coverage;
    assert!(matches!(&coverage[..], [one] if !one.accepted_by.is_empty()));
    assert_ne!(coverage[0].state(), CoverageState::Complete);
    stop([west, east]).await;
}
