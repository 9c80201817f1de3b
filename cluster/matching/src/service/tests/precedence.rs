//! Priorities between a sticky queue and its normal queue.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_worker_that_is_behind_takes_more_urgent_workflows_before_its_own() {
    let world = world(&MemoryStore::new());
    let sticky = Some(TaskQueue {
        name: "mine".into(),
        kind: TaskQueueKind::Sticky.into(),
        normal_name: "q".into(),
    });
    let normal = queue("q", TaskQueueKind::Normal);
    let poll = async || {
        let mut request = PollWorkflowTaskQueueRequest {
            namespace_id: NAMESPACE.into(),
            ..Default::default()
        };
        request.request.get_or_insert_default().task_queue = sticky.clone();
        let polled = world
            .matching
            .poll_workflow_task_queue(Request::new(request))
            .await;
        polled.unwrap().into_inner().task_token
    };
    assert_eq!(poll().await, "");
    for (workflow, queue, priority_key) in [
        ("own", &sticky, 3),
        ("equal", &normal, 3),
        ("urgent", &normal, 2),
    ] {
        let mut request = AddTaskRequest {
            namespace_id: NAMESPACE.into(),
            task_queue: queue.clone(),
            ..Default::default()
        };
        request.execution.get_or_insert_default().workflow_id = workflow.into();
        request.priority.get_or_insert_default().priority_key = priority_key;
        world
            .matching
            .add_workflow_task(Request::new(request))
            .await
            .unwrap();
    }
    assert_eq!(
        [poll().await, poll().await, poll().await],
        ["urgent", "own", ""]
    );
}
