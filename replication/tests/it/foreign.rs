//! Runs of a Temporal Server with state that is not kept here, such as versions of workers, and with Nexus operations, which is.

use cluster_core::component::close::Terminate;
use cluster_runtime::Settings;
use proto_messages::temporal::{
    api::{
        common::v1::WorkflowExecution,
        enums::v1::{EventType as E, VersioningBehavior},
        history::v1::{HistoryEvent, history_event::Attributes as A},
    },
    server::api::{enums::v1::ReplicationTaskType as Type, history::v1::VersionHistoryItem},
};
use proto_replication::{
    meridian::replication::v1::Outcome,
    temporal::server::api::{
        adminservice::v1::SyncWorkflowStateRequest,
        replication::v1::{HistoryTaskAttributes, ReplicationTask, replication_task::Attributes},
    },
};
use replication::sender::BY_STATE;
use replication_peer::wire;
use tonic::Code;

use crate::{
    forms::{Stream, apply},
    reapplying::RUN,
    world::{NAMESPACE, World, key},
};

/// An event of each type that an operation can have.
fn add_operations(events: &mut Vec<HistoryEvent>) {
    macro_rules! add {
        ($($kind:ident $attributes:ident),*) => { $(events.push(HistoryEvent {
            event_id: events.len() as i64 + 1,
            event_type: E::$kind.into(),
            attributes: Some(A::$attributes(Default::default())),
            ..events[3].clone()
        });)* };
    }
    add!(
        NexusOperationScheduled NexusOperationScheduledEventAttributes,
        NexusOperationStarted NexusOperationStartedEventAttributes,
        NexusOperationCancelRequested NexusOperationCancelRequestedEventAttributes,
        NexusOperationCancelRequestFailed NexusOperationCancelRequestFailedEventAttributes,
        NexusOperationCancelRequestCompleted NexusOperationCancelRequestCompletedEventAttributes,
        NexusOperationCanceled NexusOperationCanceledEventAttributes,
        NexusOperationCompleted NexusOperationCompletedEventAttributes,
        NexusOperationFailed NexusOperationFailedEventAttributes,
        NexusOperationTimedOut NexusOperationTimedOutEventAttributes
    );
}

/// East gets a run whose first four events were changed so, and goes on with it to its end. Whether it sends state, if that is on.
async fn goes_back_as_state(change: impl FnOnce(&mut Vec<HistoryEvent>)) -> bool {
    let world = World::new(1, 1).await;
    let (west, east) = (&world.west, &world.east);
    west.start("wf", RUN).await;
    west.start_task("wf", RUN, 2).await;
    west.complete_task("wf", RUN, 3, Vec::new()).await;
    let mut events = west.history("wf", RUN).await;
    change(&mut events);
    let attributes = HistoryTaskAttributes {
        namespace_id: NAMESPACE.into(),
        workflow_id: "wf".into(),
        run_id: RUN.into(),
        version_history_items: vec![VersionHistoryItem {
            event_id: events.len() as i64,
            version: 1,
        }],
        events: Some(wire::events_to_blob(&events)),
        ..Default::default()
    };
    let task = ReplicationTask {
        task_type: Type::HistoryV2Task.into(),
        attributes: Some(Attributes::HistoryTaskAttributes(attributes)),
        ..Default::default()
    };
    assert_eq!(apply(&world, &task).await.unwrap(), Outcome::Applied);
    assert_eq!(east.history("wf", RUN).await, events);

    world.fail_over("east", 2);
    east.settings
        .publish(Settings::of([(BY_STATE.name(), true)]).published());
    east.signal("wf", RUN, "here").await;
    east.ask(&key("wf", RUN), Terminate::default()).await;
    east.send_again("wf", RUN).await;
    let tasks = Stream::all(east, west).await;
    let is_state: Vec<_> = tasks
        .iter()
        .map(|task| task.task_type() != Type::HistoryV2Task)
        .collect();
    assert!(
        is_state.len() > 1 && is_state.iter().all(|is| *is == is_state[0]),
        "{is_state:?}"
    );
    let wanted = SyncWorkflowStateRequest {
        namespace_id: NAMESPACE.into(),
        execution: Some(WorkflowExecution {
            workflow_id: "wf".into(),
            run_id: RUN.into(),
        }),
        ..Default::default()
    };
    let refused = east.client.sync_workflow_state(wanted).await.err();
    assert_eq!(
        refused.map(|status| status.code()),
        (!is_state[0]).then_some(Code::FailedPrecondition)
    );
    is_state[0]
}

#[tokio::test]
async fn a_run_with_nexus_operations_is_kept_whole_and_goes_back_as_state() {
    assert!(goes_back_as_state(|_| ()).await);
    assert!(goes_back_as_state(add_operations).await);
}

#[tokio::test]
async fn a_run_of_versioned_workers_goes_back_as_events() {
    for at in [0, 3] {
        let pin = |events: &mut Vec<HistoryEvent>| match &mut events[at].attributes {
            Some(A::WorkflowExecutionStartedEventAttributes(a)) => {
                a.versioning_override = Some(Default::default());
            }
            Some(A::WorkflowTaskCompletedEventAttributes(a)) => {
                a.set_versioning_behavior(VersioningBehavior::Pinned);
            }
            other => panic!("{other:?}"),
        };
        assert!(!goes_back_as_state(pin).await, "event {}", at + 1);
    }
}
