//! The workflow task that the response to a completion carries.

use proto_messages::{
    temporal::api::{
        enums::v1::EventType, workflowservice::v1::RespondWorkflowTaskCompletedRequest,
    },
    time::from_proto,
};

use crate::script::{Run, timer};

#[test]
fn it_starts_later_than_the_commands_of_the_completion() {
    let mut run = Run::new();
    run.poll().signal("buffered");
    let request = run.completion_of(RespondWorkflowTaskCompletedRequest {
        commands: vec![timer("t", 10)],
        return_new_workflow_task: true,
        ..Default::default()
    });
    run.must(request);
    let time_of_last = |kind| {
        let event = run.events().filter(|e| e.event_type() == kind).last();
        from_proto(&event.unwrap().event_time.unwrap())
    };
    assert!(time_of_last(EventType::TimerStarted) < time_of_last(EventType::WorkflowTaskStarted));
}
