//! Workflow tasks that one worker fails, or all: its sticky queue, and what lists tell of it.

use super::*;

/// A completion of a worker that keeps the run.
fn sticky(commands: Vec<Command>) -> RespondWorkflowTaskCompletedRequest {
    RespondWorkflowTaskCompletedRequest {
        commands,
        sticky_attributes: Some(StickyExecutionAttributes {
            worker_task_queue: Some(TaskQueue {
                name: "sticky".into(),
                ..Default::default()
            }),
            schedule_to_start_timeout: duration(5),
        }),
        ..Default::default()
    }
}

#[test]
fn the_sticky_queue_is_used_until_it_fails() {
    let mut run = Run::new();
    run.poll();
    let request = run.completion_of(sticky(vec![timer("t", 60)]));
    run.must(request).signal("wake");
    let task = run
        .ms
        .execution_info
        .workflow_task
        .clone()
        .expect("scheduled");
    assert!(task.sticky);
    let fire = TaskKind::WorkflowTaskTimeout {
        scheduled_event_id: task.scheduled_event_id,
        attempt: 1,
        timeout: Timeout::ScheduleToStart,
    };
    run.seconds(5).fire(fire);
    assert_eq!(
        run.names_from(8),
        ["WorkflowTaskTimedOut", "WorkflowTaskScheduled"]
    );
    let task = run
        .ms
        .execution_info
        .workflow_task
        .clone()
        .expect("scheduled");
    assert!(!task.sticky && task.attempt == 1);
}

/// The worker of a sticky queue may be at fault: all others get a first attempt, as with Temporal.
#[test]
fn a_task_that_a_sticky_worker_fails_is_scheduled_anew() {
    let mut run = Run::new();
    run.poll();
    let request = run.completion_of(sticky(vec![timer("t", 60)]));
    run.must(request).signal("wake").poll().fail_task();
    assert_eq!(
        run.names_from(9),
        ["WorkflowTaskFailed", "WorkflowTaskScheduled"]
    );
    let task = run.ms.execution_info.workflow_task.clone();
    let task = task.expect("scheduled");
    assert!(!task.sticky && task.attempt == 1);
    run.poll().fail_task();
    assert_eq!(run.names_from(12), ["WorkflowTaskFailed"]);
}

#[test]
fn lists_tell_of_runs_whose_tasks_keep_failing() {
    let mut run = Run::new();
    let told = |run: &Run| {
        let all = run.ms.search_attributes().indexed_fields;
        let told = all.get("TemporalReportedProblems")?;
        Some(String::from_utf8_lossy(&told.data).into_owned())
    };
    for _ in 0..4 {
        run.poll().fail_task();
    }
    assert_eq!(told(&run), None);
    run.poll().fail_task();
    assert_eq!(
        told(&run).as_deref(),
        Some(
            r#"["category=WorkflowTaskFailed","cause=WorkflowTaskFailedCauseWorkflowWorkerUnhandledFailure"]"#
        )
    );
    let is_told = |run: &Run| {
        run.tasks
            .iter()
            .any(|task| task.kind == TaskKind::Visibility)
    };
    assert!(is_told(&run));
    run.poll().complete(vec![timer("t", 1)]);
    assert!(told(&run).is_none() && is_told(&run));
}

#[test]
fn tasks_that_keep_failing_are_told_whatever_comes_between_them() {
    let mut run = Run::new();
    let is_told = |run: &Run| {
        let all = run.ms.search_attributes().indexed_fields;
        all.contains_key("TemporalReportedProblems")
    };
    run.poll().complete(vec![schedule(activity("a"))]);
    run.start_activity().complete_activity();
    run.limits.workflow_task_problems_to_report = 0;
    for _ in 0..6 {
        run.poll().signal("news").fail_task();
    }
    assert!(!is_told(&run));
    run.limits.workflow_task_problems_to_report = 2;
    for _ in 0..2 {
        run.poll().signal("news").fail_task();
    }
    assert!(is_told(run.signal("more").poll()));
    assert!(!is_told(run.complete(vec![])));
}
