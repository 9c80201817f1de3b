//! Updates, and the speculative workflow tasks that carry them.

use cluster_core::{
    DecisionContext, Limits, MessageEnd, MutableState, Refusal, Reply, Reset, TaskKind,
    component::{cancel::RequestCancel, close::Terminate, update::UpdateStage},
    request::{Fire, Reapply},
    task::Timeout,
};
use prost::Name;
use proto_ids::Timestamp;
use proto_messages::Wire;
use proto_messages::temporal::api::{
    command::v1::{Command, ProtocolMessageCommandAttributes, command::Attributes as C},
    common::v1::{Link, link},
    enums::v1::{CallbackState, CommandType, WorkflowTaskFailedCause as Cause},
    failure::v1::Failure,
    history::v1::{History, history_event::Attributes as A},
    protocol::v1::Message,
    update::v1::{
        Acceptance, Input, Meta, Outcome, Rejection, Request as UpdateRequest, Response, outcome,
    },
    workflowservice::v1::RespondWorkflowTaskCompletedRequest,
};

use crate::script::{Run, command, duration, finish, start_of, start_request};

fn update(id: &str) -> UpdateRequest {
    UpdateRequest {
        meta: Some(Meta {
            update_id: id.into(),
            identity: "client".into(),
        }),
        input: Some(Input {
            name: "set".into(),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// A request for an update with one callback.
pub fn calling_back(id: &str, request_id: &str) -> UpdateRequest {
    UpdateRequest {
        request_id: request_id.into(),
        completion_callbacks: vec![Default::default()],
        ..update(id)
    }
}

fn message<M: prost::Message + Name>(id: &str, update_id: &str, body: &M) -> Message {
    Message {
        id: id.into(),
        protocol_instance_id: update_id.into(),
        body: Some(prost_types::Any {
            type_url: format!("type.googleapis.com/{}", M::full_name()),
            value: body.encode_to_vec(),
        }),
        ..Default::default()
    }
}

pub fn accept(id: &str) -> Message {
    let body = Acceptance {
        accepted_request_message_id: format!("{id}/request"),
        accepted_request_sequencing_event_id: 5,
        accepted_request: None,
    };
    message(&format!("{id}/accept"), id, &body)
}

pub fn complete(id: &str) -> Message {
    let body = Response {
        meta: Some(Meta {
            update_id: id.into(),
            identity: "worker".into(),
        }),
        outcome: Some(Outcome::default()),
    };
    message(&format!("{id}/complete"), id, &body)
}

pub fn reject(id: &str) -> Message {
    message(&format!("{id}/reject"), id, &Rejection::default())
}

fn name(message_id: &str) -> Command {
    let attributes = ProtocolMessageCommandAttributes {
        message_id: message_id.into(),
    };
    let attributes = C::ProtocolMessageCommandAttributes(attributes);
    command(CommandType::ProtocolMessage, attributes)
}

fn answering(messages: Vec<Message>) -> RespondWorkflowTaskCompletedRequest {
    RespondWorkflowTaskCompletedRequest {
        messages,
        identity: "worker".into(),
        ..Default::default()
    }
}

impl Run {
    /// The requests whose callbacks are due.
    fn due(&self) -> Vec<&str> {
        let all = self.ms.callbacks.values();
        all.filter(|c| c.state == CallbackState::Scheduled)
            .map(|c| c.request_id.as_str())
            .collect()
    }

    fn answer(&mut self, messages: Vec<Message>) -> &mut Self {
        let request = self.completion_of(answering(messages));
        self.must(request)
    }

    /// The updates that the workflow task carries, which was just started.
    fn carried(&self) -> Vec<&str> {
        let (Reply::WorkflowTaskStarted { messages, .. }
        | Reply::WorkflowTaskCompleted { messages, .. }) = &self.reply
        else {
            panic!("{:?}", self.reply);
        };
        let ids = messages.iter().map(|m| m.protocol_instance_id.as_str());
        ids.collect()
    }
}

/// A run that waits, with four events.
fn idle() -> Run {
    let mut run = Run::new();
    run.poll().complete(vec![]);
    run
}

#[test]
fn updates_interleave_and_keep_their_order() {
    let mut run = idle();
    run.must(update("a"))
        .must(update("b"))
        .must(update("a"))
        .poll();
    assert_eq!(run.carried(), ["a", "b"]);
    run.answer(vec![accept("a"), accept("b"), complete("b")]);
    run.must(update("c"))
        .poll()
        .answer(vec![complete("a"), reject("c")]);
    assert_eq!(
        run.names_from(5),
        [
            "WorkflowTaskScheduled",
            "WorkflowTaskStarted",
            "WorkflowTaskCompleted",
            "WorkflowExecutionUpdateAccepted",
            "WorkflowExecutionUpdateAccepted",
            "WorkflowExecutionUpdateCompleted",
            "WorkflowTaskScheduled",
            "WorkflowTaskStarted",
            "WorkflowTaskCompleted",
            "WorkflowExecutionUpdateCompleted",
        ]
    );
    let Some(A::WorkflowExecutionUpdateCompletedEventAttributes(completed)) =
        &run.last().attributes
    else {
        panic!("{:?}", run.last());
    };
    assert_eq!(completed.accepted_event_id, 8);
    assert_eq!(run.ms.update_stage("c"), UpdateStage::Unknown);
}

/// A failure with `length` failures in its chain, and fields before and after each cause.
fn chain(length: usize) -> Failure {
    let link = |cause: Option<Failure>| Failure {
        cause: cause.map(Box::new),
        ..crate::script::failure("broken", false).unwrap()
    };
    (1..length).fold(link(None), |cause, _| link(Some(cause)))
}

#[test]
fn an_update_keeps_64_failures_of_a_chain() {
    let failed = |length| Outcome {
        value: Some(outcome::Value::Failure(chain(length))),
    };
    for length in [1, 64, 65, 98, 150] {
        let mut run = idle();
        let rejection = Rejection {
            failure: Some(chain(length)),
            ..Default::default()
        };
        let rejection = message("a/reject", "a", &rejection);
        run.must(update("a")).poll().answer(vec![rejection]);
        let Reply::WorkflowTaskCompleted { answers, .. } = &run.reply else {
            panic!("{:?}", run.reply);
        };
        assert!(answers[0].end == MessageEnd::Rejected(chain(length.min(64)).into()));

        let response = Response {
            meta: update("b").meta,
            outcome: Some(failed(length)),
        };
        let response = message("b/complete", "b", &response);
        run.must(update("b"))
            .poll()
            .answer(vec![accept("b"), response]);
        let batch_with = |length| {
            let mut events = vec![run.last().clone(); 2];
            let Some(A::WorkflowExecutionUpdateCompletedEventAttributes(a)) =
                &mut events[0].attributes
            else {
                panic!("{:?}", run.last());
            };
            a.outcome = Some(failed(length));
            History { events }
        };
        let kept = batch_with(length.min(64));
        assert!(kept.events[0] == *run.last(), "{length}");

        // As releases before 0.5.0 stored it.
        let stored = cluster_core::shorten_in_batch(batch_with(length).to_wire());
        assert!(History::from_wire(stored).unwrap() == kept, "{length}");
    }
}

#[test]
fn a_refusal_is_as_if_nothing_had_been_asked() {
    let mut run = idle();
    let before = run.ms.clone();
    run.must(update("a")).poll().answer(vec![reject("a")]);
    assert_eq!(run.ms, before);
    let Reply::WorkflowTaskCompleted {
        answers, dropped, ..
    } = &run.reply
    else {
        panic!("{:?}", run.reply);
    };
    assert!(*dropped && matches!(answers[0].end, MessageEnd::Rejected(_)));
    // A worker that says nothing does not know updates.
    run.must(update("b")).poll().answer(vec![]);
    assert_eq!(run.ms, before);
    // With events that the worker saw for the first time the task is kept.
    run.must(update("c"))
        .signal("s")
        .poll()
        .answer(vec![reject("c")]);
    assert_eq!(run.events().count(), 8);
}

#[test]
fn an_update_does_not_wait_for_a_delayed_start() {
    let delayed = || {
        let mut request = start_request();
        request.workflow_start_delay = duration(3_600);
        Run::with(start_of(request), Limits::default())
    };
    let mut run = delayed();
    run.must(update("a")).poll().answer(vec![reject("a")]);
    assert_eq!(run.events().count(), 1, "the run waits on");
    run.must(update("b")).poll().answer(vec![accept("b")]);
    assert_eq!(run.events().count(), 5);

    // The delay ends while the task waits for a worker.
    let mut run = delayed();
    run.must(update("a"));
    run.wait(std::time::Duration::from_secs(3_600))
        .fire(TaskKind::WorkflowBackoff);
    assert_eq!(run.names_from(2), ["WorkflowTaskScheduled"]);
    run.poll();
    assert_eq!(run.carried(), ["a"]);
}

#[test]
fn a_cancellation_does_not_wait_for_a_delayed_start() {
    let mut request = start_request();
    request.workflow_start_delay = duration(3_600);
    let mut run = Run::with(start_of(request), Limits::default());
    run.signal("s").must(RequestCancel::default());
    assert_eq!(
        run.names_from(2),
        [
            "WorkflowExecutionSignaled",
            "WorkflowExecutionCancelRequested",
            "WorkflowTaskScheduled"
        ]
    );
    run.poll().complete(vec![]);
    run.wait(std::time::Duration::from_secs(3_600))
        .fire(TaskKind::WorkflowBackoff);
    assert_eq!(run.events().count(), 6, "the delay is over already");
}

#[test]
fn whatever_else_is_written_makes_the_task_a_normal_one() {
    let mut run = idle();
    run.must(update("a"))
        .poll()
        .signal("s")
        .answer(vec![reject("a")]);
    assert_eq!(
        run.names_from(5),
        [
            "WorkflowTaskScheduled",
            "WorkflowTaskStarted",
            "WorkflowTaskCompleted",
            "WorkflowExecutionSignaled",
            "WorkflowTaskScheduled",
        ]
    );
    let terminate = || Terminate {
        ..Default::default()
    };
    let mut scheduled = idle();
    scheduled.must(update("a")).must(terminate());
    assert_eq!(scheduled.names_from(5), ["WorkflowExecutionTerminated"]);
    let mut started = idle();
    started.must(update("a")).poll().must(terminate());
    assert_eq!(
        started.names_from(5),
        [
            "WorkflowTaskScheduled",
            "WorkflowTaskStarted",
            "WorkflowTaskFailed",
            "WorkflowExecutionTerminated",
        ]
    );
}

#[test]
fn a_task_that_nobody_takes_or_ends_is_tried_again_with_its_updates() {
    let time_out = |timeout| Fire {
        task: TaskKind::WorkflowTaskTimeout {
            scheduled_event_id: 5.into(),
            attempt: 1,
            timeout,
        },
        due: Timestamp::default(),
    };
    let mut run = idle();
    run.must(update("a"))
        .seconds(5)
        .must(time_out(Timeout::ScheduleToStart));
    let timed_out = [
        "WorkflowTaskScheduled",
        "WorkflowTaskTimedOut",
        "WorkflowTaskScheduled",
    ];
    assert_eq!(run.names_from(5), timed_out);
    assert_eq!(run.poll().carried(), ["a"]);

    let mut run = idle();
    run.must(update("a"))
        .poll()
        .seconds(10)
        .must(time_out(Timeout::StartToClose));
    let timed_out = [
        "WorkflowTaskScheduled",
        "WorkflowTaskStarted",
        "WorkflowTaskTimedOut",
    ];
    assert_eq!(run.names_from(5), timed_out);
    assert_eq!(run.poll().carried(), ["a"]);
    run.fail_task().poll();
    assert_eq!(run.carried(), ["a"]);
    run.answer(vec![accept("a")]);
    assert_eq!(run.ms.update_stage("a"), UpdateStage::Accepted);
}

#[test]
fn an_update_that_comes_while_a_worker_is_busy_goes_with_the_answer() {
    let mut run = idle();
    run.signal("s").poll().must(update("a"));
    let mut request = answering(vec![]);
    request.return_new_workflow_task = true;
    let request = run.completion_of(request);
    run.must(request);
    assert_eq!(run.carried(), ["a"]);
    assert_eq!(run.events().count(), 8, "the next task is speculative");
    // A heartbeat keeps what the worker holds, and what it holds is not sent again.
    let mut heartbeat = answering(vec![]);
    heartbeat.return_new_workflow_task = true;
    heartbeat.force_create_new_workflow_task = true;
    let heartbeat = run.completion_of(heartbeat);
    run.must(update("b")).must(heartbeat);
    assert_eq!(run.carried(), ["b"]);
    assert_eq!(run.events().count(), 13);
    run.answer(vec![accept("a"), reject("b")]);
}

#[test]
fn the_last_answer_may_close_the_run_too() {
    let mut run = idle();
    run.must(update("a")).must(update("b")).poll();
    let mut request = answering(vec![accept("a"), complete("a"), accept("b")]);
    request.commands = vec![name("a/accept"), name("a/complete"), finish()];
    let request = run.completion_of(request);
    run.must(request);
    assert_eq!(
        run.names_from(7),
        [
            "WorkflowTaskCompleted",
            "WorkflowExecutionUpdateAccepted",
            "WorkflowExecutionUpdateCompleted",
            "WorkflowExecutionCompleted",
        ]
    );
    assert!(matches!(
        run.ms.update_stage("a"),
        UpdateStage::Completed { .. }
    ));
    assert!(matches!(
        run.ms.update_stage("b"),
        UpdateStage::Closed { .. }
    ));
}

/// Why the workflow task failed.
fn refusal(commands: Vec<Command>, messages: Vec<Message>) -> String {
    let mut run = idle();
    run.must(update("a")).poll();
    let mut request = answering(messages);
    request.commands = commands;
    let request = run.completion_of(request);
    run.must(request);
    assert_eq!(
        run.last().event_type().as_str_name(),
        "EVENT_TYPE_WORKFLOW_TASK_FAILED"
    );
    match &run.reply {
        Reply::WorkflowTaskCompleted {
            failed: Some((cause, text)),
            answers,
            ..
        } => {
            assert_eq!(*cause, Cause::BadUpdateWorkflowExecutionMessage);
            assert_eq!(answers[0].end, MessageEnd::WorkflowTaskFailed);
            text.clone()
        }
        reply => panic!("{reply:?}"),
    }
}

#[test]
fn messages_that_make_no_sense_fail_the_task() {
    for (commands, messages, text) in [
        (
            vec![],
            vec![accept("x")],
            "update x wasn't found on the server.",
        ),
        (
            vec![name("gone")],
            vec![],
            "referenced absent message ID gone",
        ),
        (
            vec![],
            vec![complete("a")],
            "*update.Response message while in state Sent",
        ),
        (
            vec![],
            vec![
                accept("a"),
                Message {
                    id: "again".into(),
                    ..accept("a")
                },
            ],
            "*update.Acceptance message while in state ProvisionallyAccepted",
        ),
        (
            vec![name("a/complete"), name("a/accept")],
            vec![accept("a"), complete("a")],
            "*update.Response message while in state Sent",
        ),
        (
            vec![name("")],
            vec![],
            "MessageID is not set on ProtocolMessageCommand.",
        ),
    ] {
        let found = refusal(commands, messages);
        assert!(found.contains(text), "{found}");
    }
    // A worker that brings the request along is believed: the server may have lost it.
    let mut run = idle();
    run.signal("s").poll();
    let known = Acceptance {
        accepted_request_message_id: "x/request".into(),
        accepted_request_sequencing_event_id: 6,
        accepted_request: Some(UpdateRequest::default()),
    };
    run.answer(vec![message("m", "x", &known), complete("x")]);
    assert!(matches!(
        run.ms.update_stage("x"),
        UpdateStage::Completed { .. }
    ));
}

#[test]
fn a_run_takes_so_many_updates_and_no_more() {
    let limits = Limits {
        updates_in_flight_limit: 2,
        updates_limit: 3,
        ..Limits::default()
    };
    let mut run = Run::with(start_of(start_request()), limits);
    run.poll().complete(vec![]);
    run.must(update("a")).must(update("b"));
    let refused = run.ask(update("c")).unwrap_err();
    assert!(matches!(refused, Refusal::TooManyAtOnce(_)), "{refused:?}");
    run.must(update("a")).poll();
    run.answer(vec![accept("a"), complete("a"), accept("b"), complete("b")]);
    run.must(update("c")).poll();
    let task = run.ms.execution_info.workflow_task.clone().unwrap();
    assert!(task.suggest_continue_as_new);
    run.answer(vec![accept("c"), complete("c")]);
    let refused = run.ask(update("d")).unwrap_err();
    assert!(
        matches!(
            refused,
            Refusal::Limit {
                exhausted: false,
                ..
            }
        ),
        "{refused:?}"
    );
}

#[test]
fn an_update_that_the_worker_already_has_is_not_admitted_after_its_acceptance() {
    let mut loser = idle();
    loser.must(calling_back("a", "first")).poll();
    loser.answer(vec![accept("a")]);
    let mut run = idle();
    run.signal("wake").must(calling_back("a", "first")).poll();
    // The run leaves memory while the worker has the request.
    run.ms.updates_in_flight = Default::default();
    run.seconds(1).must(Reapply {
        run_id: "other".into(),
        events: vec![loser.last().clone()],
    });
    run.answer(vec![accept("a")]);
    assert_eq!(
        run.names_from(8),
        ["WorkflowTaskCompleted", "WorkflowExecutionUpdateAccepted"]
    );
    let accepted = &run.last().attributes;
    assert!(
        matches!(accepted, Some(A::WorkflowExecutionUpdateAcceptedEventAttributes(a))
        if a.accepted_request == Some(calling_back("a", "first")))
    );
    run.check();
}

#[test]
fn a_reset_admits_the_updates_that_the_lost_part_took() {
    let mut run = idle();
    run.must(update("done")).must(update("refused")).poll();
    run.answer(vec![accept("done"), complete("done"), reject("refused")]);
    run.must(calling_back("open", "a"))
        .poll()
        .answer(vec![accept("open")]);
    let (kept, later): (Vec<_>, Vec<_>) = run
        .history
        .iter()
        .cloned()
        .partition(|b| b.next_event_id().get() <= 4);
    let reset = Reset {
        new_run_id: "run-2".into(),
        finish_event_id: 4.into(),
        ..Default::default()
    };
    let ctx = DecisionContext {
        now: run.now,
        version: 1.into(),
        clock: 0,
        limits: &run.limits,
        seed: Default::default(),
        principal: None,
    };
    let later = later.into_iter().flat_map(|b| b.events).collect();
    let mut new_run =
        MutableState::reset(&run.ms, kept.clone(), later, &reset, &ctx).expect("resets");
    new_run.events = kept.into_iter().chain(new_run.events).collect();
    let mut next = Run::follow(new_run, &run);
    next.check();
    let admitted = "WorkflowExecutionUpdateAdmitted";
    assert_eq!(
        next.names_from(4),
        [
            "WorkflowTaskFailed",
            admitted,
            admitted,
            "WorkflowTaskScheduled"
        ]
    );
    assert_eq!(
        next.poll().carried(),
        [""; 0],
        "the worker reads them from history"
    );
    next.answer(vec![accept("done"), complete("done"), reject("open")]);
    assert!(matches!(
        next.ms.update_stage("done"),
        UpdateStage::Completed { .. }
    ));
    assert_eq!(next.ms.update_stage("open"), UpdateStage::Unknown);
    assert_eq!(next.due(), ["a"], "it is told of the refusal");
}

#[test]
fn an_update_does_not_outlive_a_failover() {
    let mut run = idle();
    run.must(update("a")).poll();
    // Its caller was sent to the other cluster, which may have refused it, and the namespace came back.
    run.version = 21;
    run.signal("s");
    assert_eq!(run.poll().carried(), [""; 0]);
    assert_eq!(run.ms.update_stage("a"), UpdateStage::Unknown);
}

#[test]
fn an_update_is_forgotten_with_the_task_that_late_events_drop() {
    let (mut run, mut old_cluster) = (idle(), idle());
    run.version = 21;
    run.must(update("a")).poll();
    let known = old_cluster.history.len();
    old_cluster.signal("s").poll().complete(Vec::new());
    for batch in &old_cluster.history[known..] {
        run.ms.apply(batch, &run.limits).unwrap();
    }
    assert!(run.ms.execution_info.workflow_task.is_none());
    assert_eq!(run.ms.update_stage("a"), UpdateStage::Unknown);
}

#[test]
fn each_request_attaches_its_callbacks_once_until_the_update_has_ended() {
    let mut run = idle();
    run.must(calling_back("u", "a"))
        .must(calling_back("u", "a"));
    let early = run.ask(calling_back("u", "b"));
    assert!(
        matches!(
            early,
            Err(Refusal::Limit {
                exhausted: true,
                ..
            })
        ),
        "{early:?}"
    );
    run.must(calling_back("v", "c"))
        .must(calling_back("w", "refused"))
        .poll();
    run.answer(vec![accept("u"), accept("v"), reject("w")]);
    run.must(calling_back("u", "b"))
        .must(calling_back("u", "b"))
        .must(calling_back("u", "a"));
    assert_eq!((run.ms.callbacks.len(), run.due().len()), (3, 0));
    run.limits.update_callbacks_limit = 2;
    assert!(matches!(
        run.ask(calling_back("u", "third")),
        Err(Refusal::Precondition(_))
    ));
    run.signal("go").poll().answer(vec![complete("u")]);
    run.must(calling_back("u", "late"));
    assert_eq!(run.due(), ["a", "b"]);
    run.must(Terminate::default()).check_stored();
    assert_eq!(run.due(), ["a", "b", "c"]);
}

#[test]
fn the_accepted_event_has_the_links_of_the_callbacks() {
    let links = vec![Link {
        variant: Some(link::Variant::WorkflowEvent(Default::default())),
    }];
    let mut request = calling_back("u", "a");
    request.completion_callbacks[0].links = links.clone();
    let mut run = idle();
    run.must(request).poll().answer(vec![accept("u")]);
    assert_eq!(run.last().links, links);
}

#[test]
fn a_worker_cannot_bring_callbacks_of_its_own() {
    let acceptance = Acceptance {
        accepted_request_message_id: "u/request".into(),
        accepted_request_sequencing_event_id: 5,
        accepted_request: Some(calling_back("u", "a")),
    };
    let mut run = idle();
    run.signal("go")
        .poll()
        .answer(vec![message("u/accept", "u", &acceptance)]);
    assert_eq!(
        (run.ms.update_stage("u"), run.ms.callbacks.len()),
        (UpdateStage::Accepted, 0)
    );
}

/// Unlike those of a run, they do not go on with the chain: the update does not.
#[test]
fn callbacks_of_an_update_are_due_when_another_run_follows() {
    for end in [
        crate::callbacks::fail(),
        crate::callbacks::continue_as_new(),
    ] {
        let mut request = start_request();
        request.retry_policy = Some(Default::default());
        let mut run = Run::with(start_of(request), Limits::default());
        run.must(calling_back("u", "a"))
            .poll()
            .answer(vec![accept("u")]);
        run.signal("end").poll().complete(vec![end]);
        assert_eq!(run.due(), ["a"]);
        let next = run.new_run.take().expect("a run that follows");
        assert!(next.mutable_state.callbacks.is_empty());
    }
}
