//! The ledger of a forced failover, read from both clusters.

use proto_failover::meridian::failover::v1::{
    AcceptLedgerRequest, CoverageState, Disposition, GetLedgerRequest, GetLedgerResponse,
    SideEffect,
};
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_messages::temporal::api::enums::v1::EventType as E;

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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_late_write_gets_a_disposition_in_both_clusters() {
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
    assert_eq!(waiting.entries, []);
    assert_eq!(waiting.coverage[0].state(), CoverageState::Waiting);

    heal(&west, &east).await;
    for cluster in [&east, &west] {
        until("all entries are stored", async || {
            ledger(cluster, "").await.entries.len() == 6
        })
        .await;
        let entries = ledger(cluster, "").await.entries;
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
    let diverged = ledger(&east, "diverged").await.entries;
    let signals = east.events("diverged", "").await;
    assert_eq!(
        diverged[0].reapplied_event_id,
        signals.last().unwrap().event_id
    );
    assert_eq!(diverged[0].operation_id, waiting.coverage[0].operation_id);
    stop([west, east]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_can_accept_an_incomplete_ledger() {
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
