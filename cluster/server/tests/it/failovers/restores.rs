//! Restores of single workflows into their namespace, with no worker.

use std::time::Duration;

use proto_messages::temporal::api::{enums::v1::EventType, workflowservice::v1 as api};
use tokio::time::sleep;

use super::{backups::Storage, *};
use crate::cluster::{start_request, stop};

fn execution(id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution {
        workflow_id: id.into(),
        ..WorkflowExecution::default()
    })
}

async fn terminate(cluster: &Cluster, id: &str) {
    let request = api::TerminateWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: execution(id),
        ..Default::default()
    };
    cluster
        .workflows()
        .terminate_workflow_execution(request)
        .await
        .unwrap();
}

async fn delete(cluster: &Cluster, id: &str) {
    let request = api::DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: execution(id),
    };
    cluster
        .workflows()
        .delete_workflow_execution(request)
        .await
        .unwrap();
}

async fn events(cluster: &Cluster, id: &str) -> Vec<EventType> {
    let request = api::GetWorkflowExecutionHistoryRequest {
        namespace: "orders".into(),
        execution: execution(id),
        ..Default::default()
    };
    let page = cluster
        .workflows()
        .get_workflow_execution_history(request)
        .await;
    let events = page.unwrap().into_inner().history.unwrap().events;
    events.iter().map(|event| event.event_type()).collect()
}

/// Returns the exit code, and the outcomes as `ID OUTCOME`.
async fn restore(cluster: &Cluster, options: &str) -> (u8, Vec<String>) {
    let (code, lines) = printed(
        cluster,
        &format!("namespace restore --into orders {options}"),
    )
    .await;
    let text = lines.concat();
    let report = serde_json::Deserializer::from_str(&text[text.find('{').expect(&text)..]);
    let report: Value = report.into_iter().next().unwrap().unwrap();
    let outcome = |it: &Value| format!("{} {}", it["workflow_id"], it["outcome"]).replace('"', "");
    (
        code,
        report["workflows"]
            .as_array()
            .expect(&text)
            .iter()
            .map(outcome)
            .collect(),
    )
}

/// Returns `--at` for the present.
async fn moment(cluster: &Cluster) -> String {
    sleep(Duration::from_secs(30)).await;
    let (_, status) = cli(cluster, "status").await;
    format!(
        "--at {}",
        status["backups"][0]["latest_time"].as_str().unwrap()
    )
}

#[tokio::test]
async fn each_kind_of_workflow_gets_its_outcome_and_a_switchover_keeps_it() {
    let storage = Storage::new().await;
    let (west, east) = storage.backed_up_pair().await;
    for id in ["closed", "deleted", "healthy", "reused", "terminated"] {
        start_workflow(&west, "orders", id).await;
    }
    let delayed = api::StartWorkflowExecutionRequest {
        workflow_start_delay: Some(prost_types::Duration {
            seconds: 600,
            nanos: 0,
        }),
        ..start_request("delayed")
    };
    west.workflows()
        .start_workflow_execution(delayed)
        .await
        .unwrap();
    terminate(&west, "closed").await;
    let at = moment(&west).await;
    for id in ["delayed", "reused", "terminated"] {
        terminate(&west, id).await;
    }
    let again = api::StartWorkflowExecutionRequest {
        request_id: "again".into(),
        ..start_request("reused")
    };
    west.workflows()
        .start_workflow_execution(again)
        .await
        .unwrap();
    for id in ["closed", "deleted"] {
        delete(&west, id).await;
    }
    sleep(Duration::from_secs(30)).await;

    let all = format!("{at} --terminated-or-deleted");
    let expected = [
        "closed restored_closed",
        "delayed restored",
        "deleted restored",
        "reused id_reused",
        "terminated restored",
    ];
    let expected = (3, expected.map(str::to_owned).to_vec());
    assert_eq!(restore(&west, &format!("{all} --dry-run")).await, expected);
    assert_eq!(restore(&west, &all).await, expected);
    let (code, repeated) =
        restore(&west, &format!("{at} -w deleted -w healthy -w terminated")).await;
    assert_eq!(
        repeated,
        [
            "deleted already_restored",
            "healthy open",
            "terminated already_restored"
        ]
    );
    assert_eq!(code, 0);
    assert_eq!(
        restore(&west, &format!("{at} -w typo")).await,
        (3, vec!["typo not_found".to_owned()])
    );
    let (code, _) = printed(&east, &format!("namespace restore --into orders {all}")).await;
    assert_eq!(code, 1);

    expect(&west, 0, "namespace switchover --to east").await;
    assert_eq!(
        events(&east, "closed").await.last(),
        Some(&EventType::WorkflowExecutionTerminated)
    );
    for id in ["deleted", "terminated"] {
        assert_eq!(
            events(&east, id).await.last(),
            Some(&EventType::WorkflowTaskScheduled)
        );
    }
    assert_eq!(
        events(&east, "delayed").await,
        [EventType::WorkflowExecutionStarted]
    );
    sleep(Duration::from_secs(600)).await;
    assert_eq!(
        events(&east, "delayed").await.last(),
        Some(&EventType::WorkflowTaskScheduled)
    );

    // A restore of the time before has each workflow once.
    let copy = format!("namespace restore --from gs://backups/orders {at} --as copy");
    let (code, lines) = printed(&east, &copy).await;
    assert!(
        code == 0 && lines.concat().contains(r#""open_runs": 5"#),
        "{lines:?}"
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn a_deletion_counts_from_its_request_and_not_from_the_removal() {
    let storage = Storage::new().await;
    let (west, east) = storage.backed_up_pair().await;
    for id in ["intended", "pending"] {
        start_workflow(&west, "orders", id).await;
        terminate(&west, id).await;
    }
    sleep(Duration::from_secs(30)).await;
    delete(&west, "intended").await;
    let at = scenarios_sim::test_env::env().clock.now_nanos() / 1_000_000_000 + 1;
    sleep(Duration::from_millis(1_100)).await;
    delete(&west, "pending").await;

    let restored = restore(&west, &format!("--at {at} --terminated-or-deleted")).await;
    assert_eq!(restored, (0, vec!["pending restored_closed".to_owned()]));
    sleep(Duration::from_secs(90)).await;
    assert_eq!(
        events(&west, "pending").await.last(),
        Some(&EventType::WorkflowExecutionTerminated)
    );
    stop([west, east]).await;
}
