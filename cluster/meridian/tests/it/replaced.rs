//! `meridian replaced` against two real clusters.

use std::path::Path;

use proto_messages::temporal::api::{
    common::v1::WorkflowType, taskqueue::v1::TaskQueue,
    workflowservice::v1::StartWorkflowExecutionRequest,
};
use serde_json::Value;

use crate::{
    process::{Process, code_of, connections, wait_for_namespace},
    processes::{STEP, ports},
};

#[tokio::test]
async fn a_replaced_copy_is_reported_printed_and_restored() {
    let west = ports();
    let east = west + STEP;
    let _up = Process::up_with(&["up", "--ephemeral", "--port-base", &west.to_string()]).await;
    wait_for_namespace(&[west, east]).await;
    let run = async |port: u16, line: &str| {
        let line = format!("{line} --address 127.0.0.1:{port}");
        let words = Vec::from_iter(line.split(' '));
        let (code, output, errors) = code_of(Path::new("."), &[], &words).await;
        (code.expect("an exit code"), output + &errors)
    };
    let json = async |line: &str| {
        let (_, text) = run(east, &format!("{line} -o json")).await;
        serde_json::from_str::<Value>(&text).expect(&text)
    };
    let start = StartWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_id: "order".to_owned(),
        workflow_type: Some(WorkflowType {
            name: "Order".to_owned(),
        }),
        task_queue: Some(TaskQueue {
            name: "orders".to_owned(),
            ..Default::default()
        }),
        request_id: "start".to_owned(),
        ..Default::default()
    };
    let started = connections(&[west])
        .api()
        .start_workflow_execution(start)
        .await;
    let run_id = started.expect("start").into_inner().run_id;
    let repair = format!("verify --repair -n default -w order -r {run_id} --from west --yes");
    // The first repair replaces nothing if the run has not been replicated yet.
    for _ in 0..2 {
        let (code, text) = run(east, &repair).await;
        assert_eq!(code, 0, "{text}");
    }
    let copies = json("replaced list").await;
    let id = copies[0]["id"].as_str().expect("a copy");
    for line in ["verify", "replication status"] {
        let (_, text) = run(east, line).await;
        assert!(
            text.contains("east keeps") && !text.contains("west keeps"),
            "{text}"
        );
    }

    let show = format!("replaced show --id {id}");
    let shown = json(&show).await;
    let attributes = &shown["events"][0]["workflowExecutionStartedEventAttributes"];
    assert_eq!(attributes["workflowType"]["name"], "Order", "{shown}");
    assert!(run(east, &show).await.1.contains("WORKFLOW_TASK_SCHEDULED"));
    let (code, text) = run(west, &show).await;
    assert!(
        code == 1 && text.contains("west has no replaced copy"),
        "{text}"
    );

    let restore = format!("replaced restore --id {id}");
    assert_eq!(run(east, &restore).await.0, 1);
    assert_eq!(json("replaced list").await, copies);
    assert_eq!(json(&format!("{restore} --yes")).await["restored"], true);
    let count = copies.as_array().expect("a list").len();
    assert_eq!(json("replaced list").await[count]["from"], "east");
}
