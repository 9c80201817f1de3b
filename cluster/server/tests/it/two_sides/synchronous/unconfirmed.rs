//! What a deposed cluster could not confirm has no effect, however late that cluster returns.

use std::time::Duration;

use namespaces::DURABILITY_KEY;
use proto_failover::meridian::failover::v1::Disposition;
use proto_messages::temporal::api::{
    enums::v1::{EventType, WorkflowExecutionStatus, WorkflowIdConflictPolicy},
    workflowservice::v1 as api,
};
use proto_messages::temporal::server::api::common::v1::HistoryDlqKey;
use proto_replication::{
    meridian::replication::v1::DeadLetter,
    temporal::server::api::replication::v1::{
        ReplicationTask, SyncActivityTaskAttributes, replication_task::Attributes,
    },
};
use replication_peer::dlq::ReplicationDlq;
use scenarios_sim::test_env::simulate;
use tokio::time::sleep;
use tonic::Status;

use super::{
    assert_unconfirmed,
    running::{cut_in_sync, take_over},
    synchronous,
};
use crate::{
    cluster::{Cluster, stop, until},
    failovers::{cli, expect},
    two_sides::{
        ledger::late_entries,
        losing_side::{continuing, cut, heal},
        pair::*,
    },
};

/// Longer than the delays of the tasks that reapply late events and list them.
const SETTLES: Duration = Duration::from_secs(15);

async fn start(
    cluster: &Cluster,
    request: api::StartWorkflowExecutionRequest,
) -> Result<(), Status> {
    let mut client = cluster.workflows();
    client.start_workflow_execution(request).await.map(drop)
}

async fn terminate(cluster: &Cluster, id: &str) -> Result<(), Status> {
    let request = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run(id, ""),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    client.terminate_workflow_execution(request).await.map(drop)
}

async fn delete(cluster: &Cluster, id: &str) -> Result<(), Status> {
    let request = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: run(id, ""),
    };
    let mut client = cluster.workflows();
    client.delete_workflow_execution(request).await.map(drop)
}

/// Like [`cut_in_sync`], but west keeps east as a valid cluster, so it accepts namespace changes.
async fn stop_replication(west: &Cluster, east: &Cluster) {
    until("east is in sync", async || !east.claim().await.is_empty()).await;
    cut(west, east).await;
    east.allow(west, false, false).await;
}

/// Leaves both clusters as [`cut_in_sync`] does.
async fn isolate_west(west: &Cluster, east: &Cluster) {
    west.allow(east, false, false).await;
    east.allow(west, true, false).await;
    assert_ne!(east.claim().await, "");
}

/// Heals the link, and checks that west ends up with exactly the runs that east had without it.
pub(super) async fn rejoin(west: &Cluster, east: &Cluster, ids: &[&str]) {
    let histories = async || {
        let mut all = Vec::new();
        for id in ids {
            all.push(east.events(id, "").await);
        }
        (east.runs().await, all)
    };
    let before = histories().await;
    heal(west, east).await;
    east.reaches_guarantee().await;
    sleep(SETTLES).await;
    assert_eq!(histories().await, before);
    assert_eq!(west.runs().await, before.0);
    alike(east, west, ids).await;
    expect(east, 0, "verify --full").await;
}

#[tokio::test]
async fn a_signal_is_listed_with_its_contents_and_not_reapplied() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    cut_in_sync(&west, &east).await;
    assert_unconfirmed(west.try_signal("order", "late").await, "east");
    take_over(&east).await;
    rejoin(&west, &east, &["order"]).await;

    let entries = late_entries(&east, "order").await;
    assert_eq!(entries, late_entries(&west, "order").await);
    let [entry] = &entries[..] else {
        panic!("{entries:#?}")
    };
    assert_eq!(entry.disposition(), Disposition::Unconfirmed);
    let copy = expect(&west, 0, &format!("replaced show --id {}", entry.copy_id)).await;
    assert!(
        copy.to_string().contains(r#""signalName":"late""#),
        "{copy}"
    );
    // West has forgotten the request id too.
    expect(&east, 0, "namespace switchover --to west").await;
    west.try_signal("order", "late").await.unwrap();
    assert_eq!(west.signal_count("order").await, 1);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_signal_does_not_reach_the_next_run_of_its_workflow_id() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    cut_in_sync(&west, &east).await;
    assert_unconfirmed(west.try_signal("order", "pay").await, "east");
    take_over(&east).await;
    east.try_signal("order", "pay").await.unwrap();
    east.work("order", completing()).await;
    let again = api::StartWorkflowExecutionRequest {
        request_id: "again".into(),
        ..starting("order")
    };
    east.begin(again).await;
    east.work("order", completing()).await;
    rejoin(&west, &east, &["order"]).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_start_whose_repeat_was_deleted_creates_no_run() {
    simulate();
    let (west, east) = synchronous().await;
    cut_in_sync(&west, &east).await;
    assert_unconfirmed(start(&west, starting("order")).await, "east");
    take_over(&east).await;
    east.begin(starting("order")).await;
    delete(&east, "order").await.unwrap();
    until("the run is deleted", async || east.runs().await.is_empty()).await;
    rejoin(&west, &east, &[]).await;
    let entries = late_entries(&east, "order").await;
    let listed = Vec::from_iter(entries.iter().map(|e| (e.event_type(), e.disposition())));
    assert_eq!(
        listed,
        [(
            EventType::WorkflowExecutionStarted,
            Disposition::Unconfirmed
        )]
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn a_termination_does_not_end_the_run_that_a_reset_has_made() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    west.work("order", Vec::new()).await;
    cut_in_sync(&west, &east).await;
    assert_unconfirmed(terminate(&west, "order").await, "east");
    take_over(&east).await;
    terminate(&east, "order").await.unwrap();
    east.reset("order").await;
    rejoin(&west, &east, &["order"]).await;
    stop([west, east]).await;
}

/// The ways in which one unconfirmed write changes two runs, or none of its history.
#[derive(Clone, Copy, Debug)]
enum Write {
    ContinueAsNew,
    TerminateExisting,
    StartAfterClose,
    ResetClosed,
    DeleteClosed,
    BufferedSignal,
}

#[tokio::test]
async fn the_old_cluster_returns_to_the_runs_of_the_new_one() {
    simulate();
    for write in [
        Write::ContinueAsNew,
        Write::TerminateExisting,
        Write::StartAfterClose,
        Write::ResetClosed,
        Write::DeleteClosed,
        Write::BufferedSignal,
    ] {
        println!("{write:?}");
        let (west, east) = synchronous().await;
        west.begin(api::StartWorkflowExecutionRequest {
            workflow_task_timeout: Some(prost_types::Duration {
                seconds: 120,
                nanos: 0,
            }),
            ..starting("order")
        })
        .await;
        let mut completed = completion(&west.task("order").await);
        if matches!(
            write,
            Write::StartAfterClose | Write::ResetClosed | Write::DeleteClosed
        ) {
            completed.commands = completing();
            west.answer(completed.clone()).await;
        }
        cut_in_sync(&west, &east).await;
        let mut client = west.workflows();
        let second = api::StartWorkflowExecutionRequest {
            request_id: "second".into(),
            workflow_id_conflict_policy: WorkflowIdConflictPolicy::TerminateExisting.into(),
            ..starting("order")
        };
        let reset = api::ResetWorkflowExecutionRequest {
            namespace: "orders".into(),
            workflow_execution: run("order", ""),
            workflow_task_finish_event_id: 4,
            request_id: "reset".into(),
            ..Default::default()
        };
        completed.commands = continuing();
        let result = match write {
            Write::ContinueAsNew => client
                .respond_workflow_task_completed(completed)
                .await
                .map(drop),
            Write::TerminateExisting | Write::StartAfterClose => start(&west, second).await,
            Write::ResetClosed => client.reset_workflow_execution(reset).await.map(drop),
            Write::DeleteClosed => delete(&west, "order").await,
            Write::BufferedSignal => west.try_signal("order", "late").await,
        };
        assert_unconfirmed(result, "east");
        take_over(&east).await;
        sleep(SETTLES).await;
        rejoin(&west, &east, &["order"]).await;
        expect(&east, 0, "namespace switchover --to west").await;
        sleep(SETTLES).await;
        let described = west.describe("order").await;
        let reset_run_id = described.workflow_extended_info.unwrap().reset_run_id;
        let status = described.workflow_execution_info.unwrap().status();
        assert!(reset_run_id.is_empty() && status != WorkflowExecutionStatus::Terminated);
        assert_eq!(
            (west.runs().await.len(), west.signal_count("order").await),
            (1, 0)
        );
        stop([west, east]).await;
    }
}

#[tokio::test]
async fn the_namespace_does_not_return_before_the_old_cluster_has_discarded_its_writes() {
    simulate();
    let (west, east) = synchronous().await;
    cut_in_sync(&west, &east).await;
    assert_unconfirmed(start(&west, starting("ghost")).await, "east");
    take_over(&east).await;
    // West receives east's stream, but east does not pull from west.
    west.connect(&east).await;
    west.hears_of(&east).await;
    let (code, output) = cli(&east, "namespace switchover --to west").await;
    assert!(code != 0 && west.runs().await.len() == 1, "{output:#}");
    assert_eq!(east.phase().await.as_deref(), Some("catching-up"));

    rejoin(&west, &east, &[]).await;
    expect(&east, 0, "namespace switchover --to west").await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_change_of_the_namespace_is_discarded_too() {
    simulate();
    let (west, east) = synchronous().await;
    west.set_data("confirmed", "yes").await.unwrap();
    stop_replication(&west, &east).await;
    assert_unconfirmed(west.set_data("late", "yes").await, "east");
    isolate_west(&west, &east).await;
    take_over(&east).await;
    assert_eq!(east.data("late").await, None);
    rejoin(&west, &east, &[]).await;
    for cluster in [&east, &west] {
        assert!(cluster.data("confirmed").await.is_some());
        assert_eq!(cluster.data("late").await, None, "{}", cluster.name);
    }
    stop([west, east]).await;
}

/// East cannot know that, and takes over as if it were in sync.
#[tokio::test]
async fn a_cluster_that_had_stopped_waiting_keeps_what_it_acknowledged() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    stop_replication(&west, &east).await;
    west.set_data(DURABILITY_KEY, "async").await.unwrap();
    west.set_data("acknowledged", "yes").await.unwrap();
    isolate_west(&west, &east).await;
    west.try_signal("order", "pay").await.unwrap();
    west.begin(starting("other")).await;
    take_over(&east).await;
    east.try_signal("order", "ship").await.unwrap();
    heal(&west, &east).await;
    sleep(SETTLES).await;
    alike(&east, &west, &["order", "other"]).await;
    assert_eq!(east.signal_count("order").await, 2);
    assert!(east.data("acknowledged").await.is_some());
    stop([west, east]).await;
}

#[tokio::test]
async fn a_reader_of_a_history_continues_in_the_next_active_cluster() {
    simulate();
    let (west, east) = synchronous().await;
    west.begin(starting("order")).await;
    west.signal("order").await;
    let read = async |cluster: &Cluster, next_page_token| {
        let request = api::GetWorkflowExecutionHistoryRequest {
            namespace: "orders".into(),
            execution: run("order", ""),
            maximum_page_size: 1,
            wait_new_event: true,
            next_page_token,
            ..Default::default()
        };
        let page = cluster
            .workflows()
            .get_workflow_execution_history(request)
            .await;
        let page = page.unwrap().into_inner();
        (page.history.unwrap().events, page.next_page_token)
    };
    let (mut events, token) = read(&west, Default::default()).await;
    expect(&west, 0, "namespace switchover --to east").await;
    let (between_pages, token) = read(&east, token).await;
    expect(&east, 0, "namespace switchover --to west").await;
    west.try_signal("order", "next").await.unwrap();
    let (followed, _) = read(&west, token).await;
    events.extend(between_pages.into_iter().chain(followed));
    assert_eq!(events, west.events("order", "").await);
    stop([west, east]).await;
}

#[tokio::test]
async fn a_dead_letter_of_the_deposed_cluster_keeps_it_from_becoming_active() {
    simulate();
    let (west, east) = synchronous().await;
    cut_in_sync(&west, &east).await;
    take_over(&east).await;
    let namespace = east.node.manager().get(&"orders".into()).await.unwrap();
    let attributes = SyncActivityTaskAttributes {
        namespace_id: namespace.id.to_string(),
        ..Default::default()
    };
    let letter = DeadLetter {
        key: Some(HistoryDlqKey {
            source_cluster: "west".into(),
            target_cluster: "east".into(),
            ..Default::default()
        }),
        source_cluster: "west".into(),
        task: Some(ReplicationTask {
            attributes: Some(Attributes::SyncActivityTaskAttributes(attributes)),
            ..Default::default()
        }),
        ..Default::default()
    };
    let queue = ReplicationDlq::new(east.store.queue.clone(), "east".into());
    let id = queue.put(&letter).await.unwrap();
    heal(&west, &east).await;
    sleep(SETTLES).await;

    assert_eq!(east.phase().await.as_deref(), Some("catching-up"));
    let (code, report) = cli(&east, "namespace switchover --to west").await;
    assert!(
        code == 1 && report.to_string().contains("dlq replay"),
        "{report}"
    );
    queue.remove("west", id).await.unwrap();
    east.reaches_guarantee().await;
}

#[tokio::test]
async fn a_takeover_ends_the_wait_of_a_change_that_the_standby_has_stored() {
    simulate();
    let (west, east) = synchronous().await;
    cut_in_sync(&west, &east).await;
    let began = tokio::time::Instant::now();
    let created = async {
        let result = crate::two_sides::endpoints::create(&east, "bank", "orders").await;
        (result.map(drop), began.elapsed())
    };
    let taken_over = async {
        sleep(Duration::from_millis(100)).await;
        take_over(&east).await;
    };
    let ((result, took), ()) = tokio::join!(created, taken_over);
    assert_unconfirmed(result, "west");
    assert!(took < proto_ids::timeouts::CONFIRMATION_STALLS, "{took:?}");
    stop([west, east]).await;
}
