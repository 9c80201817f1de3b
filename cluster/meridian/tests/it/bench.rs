//! The eager and local activity workloads of `meridian bench`, on a real node.

use proto_messages::temporal::api::{
    enums::v1::EventType, workflowservice::v1::ListWorkflowExecutionsRequest,
};
use scenarios_load::client::{Client, Whose};

use crate::process::{NAMESPACE, Process, connections, port, run, wait_for_namespace};

/// Starts a node with these dynamic settings, and runs the workload until three workflows finish.
/// Returns the event types of one completed workflow, or the command's error output.
async fn bench(workload: &str, settings: &str) -> Result<Vec<EventType>, String> {
    let (folder, port) = (tempfile::tempdir().expect("folder"), port());
    let file = folder.path().join("settings.yaml");
    std::fs::write(&file, settings).expect("write settings");
    let up = format!("up --clusters 1 --ephemeral --port-base {port} --settings");
    let mut up: Vec<_> = up.split(' ').collect();
    up.push(file.to_str().expect("UTF-8"));
    let (_server, _) = Process::up_with(&up).await;
    wait_for_namespace(&[port]).await;

    let line = format!(
        "bench --address 127.0.0.1:{port} -w {workload} --in-flight 1 --warmup 0s --workflows 3"
    );
    let (succeeded, _, errors) = run(&line.split(' ').collect::<Vec<_>>()).await;
    if !succeeded {
        return Err(errors);
    }
    let client = Client::new(connections(&[port]), NAMESPACE, "unused");
    let request = ListWorkflowExecutionsRequest {
        namespace: NAMESPACE.to_owned(),
        ..Default::default()
    };
    // Visibility is written asynchronously.
    let listed = async {
        loop {
            let mut api = client.connections().api();
            let page = api.list_workflow_executions(request.clone()).await;
            if let Some(run) = page.expect("list").into_inner().executions.pop() {
                return run.execution.expect("execution");
            }
        }
    };
    let listed = tokio::time::timeout(std::time::Duration::from_secs(30), listed).await;
    let run = listed.expect("a workflow is listed");
    let history = client.history(&run.workflow_id, &run.run_id, Whose::Own);
    let history = history.await.expect("history");
    Ok(history.iter().map(|event| event.event_type()).collect())
}

#[tokio::test]
async fn local_activities_are_markers_of_one_workflow_task() {
    let mut expected = vec![
        EventType::WorkflowExecutionStarted,
        EventType::WorkflowTaskScheduled,
        EventType::WorkflowTaskStarted,
        EventType::WorkflowTaskCompleted,
    ];
    expected.extend([EventType::MarkerRecorded; 10]);
    expected.push(EventType::WorkflowExecutionCompleted);
    assert_eq!(bench("w3-local", "{}").await, Ok(expected));
}

#[tokio::test]
async fn eager_activities_complete() {
    let events = bench("w3-eager", "{}").await.expect("succeeds");
    let completed = events
        .iter()
        .filter(|event| **event == EventType::ActivityTaskCompleted);
    assert_eq!(completed.count(), 10, "{events:?}");
}

#[tokio::test]
async fn eager_workload_fails_if_the_server_declines() {
    let settings = "system.enableActivityEagerExecution: [{ value: false }]";
    let errors = bench("w3-eager", settings).await.expect_err("fails");
    assert!(errors.contains("the server did not dispatch"), "{errors}");
}
