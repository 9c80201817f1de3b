//! The script of a workflow, as data in its input, and the state machine that plays it. A script
//! is a list of steps, each finished by what the history holds, so a worker needs nothing but history
//! (or the counters it kept of it) to decide, on any cluster and after any failover.

mod activity;
mod local;
mod others;
mod updates;

use std::{collections::HashMap, time::Duration};

use bytes::Bytes;
use proto_messages::temporal::api::{
    command::v1::{
        Command, CompleteWorkflowExecutionCommandAttributes, StartTimerCommandAttributes,
        UpsertWorkflowSearchAttributesCommandAttributes, command::Attributes as Of,
    },
    common::v1::{Payload, Payloads, SearchAttributes},
    enums::v1::CommandType,
    history::v1::{HistoryEvent, history_event::Attributes as Event},
    protocol::v1::Message,
};
use serde::{Deserialize, Serialize};

pub use activity::MARK_HEADER;
pub(crate) use activity::{duration, fails};
pub use updates::{input as update_input, result as update_result};

/// The activity type every script uses.
pub const ACTIVITY_TYPE: &str = "meridian.load.activity";

/// The search attribute of [`Step::Upsert`], a keyword.
pub const SEARCH_ATTRIBUTE: &str = "Stage";

/// The Nexus endpoint of [`Step::Operation`], which has to lead to the queue of the workers.
pub const ENDPOINT: &str = "load";

/// One step; the next begins when this one's effect is in the history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// This many activities, one after the other.
    Activities(u32),
    /// This many concurrent activities.
    FanOut(u32),
    /// This many local activities. They finish within the workflow task, which continues with the
    /// next step.
    LocalActivities(u32),
    /// One timer of each length in milliseconds, all at once.
    Timers(Vec<u64>),
    /// Waits until this many signals have arrived since the start.
    Signals(u32),
    /// Waits until a signal of this name has arrived.
    Until(String),
    /// Waits until this many updates are completed since the start.
    Updates(u32),
    /// An activity whose attempts fail this often before one succeeds.
    Retried(u32),
    /// An activity that takes this many milliseconds.
    Lasting(u64),
    /// Starts workflows as children, all at once, and waits until all have ended.
    Children {
        /// How many.
        count: u32,
        /// What each does.
        steps: Vec<Step>,
    },
    /// Signals another workflow.
    Signal {
        /// Its id.
        workflow: String,
        /// The signal's name.
        name: String,
    },
    /// Asks another workflow, named by its id, to cancel.
    Cancel(String),
    /// A Nexus operation of [`ENDPOINT`], whose handler starts a workflow with these steps; with none it answers at once.
    Operation(Vec<Step>),
    /// Gives [`SEARCH_ATTRIBUTE`] this value. No workflow task follows from that, so it goes with a timer of 1 ms.
    Upsert(String),
    /// Ends the run and goes on with the steps behind this one in a new run.
    Continue,
}

/// The answer to a workflow task.
#[derive(Debug, Default)]
pub struct Answer {
    /// The commands.
    pub commands: Vec<Command>,
    /// The messages about updates; commands say where they belong.
    pub messages: Vec<Message>,
}

/// A whole workflow: its steps, then completion.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Script {
    /// The steps in order; none means complete at once.
    pub steps: Vec<Step>,
    /// Asks for activities to be handed back with the workflow task's answer.
    #[serde(default)]
    pub eager: bool,
    /// Size of the result payload in bytes.
    #[serde(default)]
    pub result_bytes: usize,
    /// Filler, so that inputs have the size a run asks for.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub filler: String,
}

impl Script {
    /// The script as a workflow input of about `bytes` bytes, and never less than it needs.
    pub fn input(&self, bytes: usize) -> Payloads {
        let mut padded = self.clone();
        let bare = serde_json::to_vec(&padded).unwrap_or_default();
        padded.filler = "x".repeat(bytes.saturating_sub(bare.len()));
        payloads(serde_json::to_vec(&padded).unwrap_or(bare).into())
    }

    /// Reads a script back from a workflow input; anything else is the empty script, which completes
    /// at once, so that a stray workflow on our queue never blocks it.
    pub fn read(input: Option<&Payloads>) -> Self {
        input
            .and_then(|p| p.payloads.first())
            .and_then(|p| serde_json::from_slice(&p.data).ok())
            .unwrap_or_default()
    }
}

impl Script {
    fn awaits(&self, signal: &str) -> bool {
        self.steps
            .iter()
            .any(|s| matches!(s, Step::Until(name) if name == signal))
    }
}

/// Extends the digest of a run's signal names, which depends on their order.
pub fn extend_digest(digest: u32, name: &str) -> u32 {
    const FNV_PRIME: u32 = 0x0100_0193;
    let bytes = name.bytes().chain([0xff]);
    bytes.fold(digest, |digest, byte| {
        (digest ^ u32::from(byte)).wrapping_mul(FNV_PRIME)
    })
}

/// One JSON payload.
pub fn payloads(data: Bytes) -> Payloads {
    let encoding = ("encoding".to_owned(), Bytes::from_static(b"json/plain"));
    Payloads {
        payloads: vec![Payload {
            metadata: HashMap::from([encoding]),
            data,
            ..Default::default()
        }],
    }
}

/// A timer that fired: when it was due by the server's record and when the server says it fired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fired {
    /// Start event time plus length, in nanoseconds since the epoch.
    pub due_nanos: i128,
    /// Event time of the fired event, in nanoseconds since the epoch.
    pub fired_nanos: i128,
}

/// The progress of a run by its history. Built by feeding it events in order.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    script: Script,
    queue: String,
    activities_scheduled: u32,
    activities_completed: u32,
    activities_broken: u32,
    timers_started: u32,
    timers_fired: u32,
    signals: u32,
    signal_digest: u32,
    awaited_seen: Vec<String>,
    timers_due: HashMap<i64, i128>,
    updates: updates::Updates,
    others: others::Others,
    local: local::LocalActivities,
    workflow_id: String,
    last_event: i64,
}

impl Progress {
    /// Takes the next event in; says so when a timer fired.
    pub fn take(&mut self, event: &HistoryEvent) -> Option<Fired> {
        self.last_event = event.event_id;
        self.updates.take(event);
        self.others.take(event);
        self.local.take(event);
        let at = nanos(event.event_time.as_ref());
        match event.attributes.as_ref()? {
            Event::WorkflowExecutionStartedEventAttributes(a) => {
                self.script = Script::read(a.input.as_ref());
                self.workflow_id = a.workflow_id.clone();
                self.queue = a.task_queue.as_ref().map(|q| q.name.clone())?;
            }
            Event::ActivityTaskScheduledEventAttributes(_) => self.activities_scheduled += 1,
            Event::ActivityTaskCompletedEventAttributes(_) => self.activities_completed += 1,
            Event::ActivityTaskFailedEventAttributes(_)
            | Event::ActivityTaskTimedOutEventAttributes(_)
            | Event::ActivityTaskCanceledEventAttributes(_) => self.activities_broken += 1,
            Event::TimerStartedEventAttributes(a) => {
                self.timers_started += u32::from(!updates::owns_timer(&a.timer_id));
                let length = a.start_to_fire_timeout.as_ref().map_or(0, |d| {
                    i128::from(d.seconds) * 1_000_000_000 + i128::from(d.nanos)
                });
                self.timers_due.insert(event.event_id, at + length);
            }
            Event::TimerFiredEventAttributes(a) => {
                self.timers_fired += u32::from(!updates::owns_timer(&a.timer_id));
                let due_nanos = self.timers_due.remove(&a.started_event_id)?;
                return Some(Fired {
                    due_nanos,
                    fired_nanos: at,
                });
            }
            Event::WorkflowExecutionSignaledEventAttributes(a) => {
                self.signals += 1;
                self.signal_digest = extend_digest(self.signal_digest, &a.signal_name);
                if self.script.awaits(&a.signal_name) && !self.awaited_seen.contains(&a.signal_name)
                {
                    self.awaited_seen.push(a.signal_name.clone());
                }
            }
            _ => {}
        }
        None
    }

    /// Whether an event has started the workflow.
    pub fn has_started(&self) -> bool {
        !self.queue.is_empty()
    }

    /// How many signals the run has.
    pub fn signals(&self) -> u32 {
        self.signals
    }

    /// The id of the last event taken in; 0 before the first.
    pub fn last_event(&self) -> i64 {
        self.last_event
    }

    /// Answers a workflow task now that came with these requests for updates. `mark` tells this answer from others in
    /// the results of updates.
    pub fn answer(&self, requests: &[Message], mark: &str) -> Answer {
        let updates::Answered {
            mut commands,
            messages,
            completed,
            are_open,
        } = self.updates.answer(requests, mark);
        let mut local_activities = 0;
        let next = self.next_commands(completed, &mut local_activities);
        commands.extend(self.local.missing_markers(local_activities));
        match next {
            Some(next) => commands.extend(next),
            // An update that is accepted is owed a result first.
            None if are_open => {}
            None => commands.push(self.completion()),
        }
        Answer { commands, messages }
    }

    /// The commands of the step that the run is at; absent when all steps are done.
    /// Adds the local activities of the steps before it to `local_activities`.
    fn next_commands(
        &self,
        updates_completed: u32,
        local_activities: &mut u32,
    ) -> Option<Vec<Command>> {
        let (mut activities, mut timers) = (0, 0);
        let (mut children, mut requests) = (0, 0);
        for (nth, step) in self.script.steps.iter().enumerate() {
            match step {
                Step::Activities(_) | Step::Retried(_) | Step::Lasting(_) => {
                    activities += match step {
                        Step::Activities(count) => *count,
                        _ => 1,
                    };
                    if self.activities_completed < activities {
                        let ended = self.activities_completed + self.activities_broken;
                        return Some(if self.activities_scheduled > ended {
                            Vec::new()
                        } else {
                            vec![self.activity(step, self.activities_scheduled + 1)]
                        });
                    }
                }
                Step::FanOut(count) => {
                    activities += count;
                    if self.activities_completed < activities {
                        let ids = self.activities_scheduled..activities + self.activities_broken;
                        return Some(ids.map(|id| self.activity(step, id + 1)).collect());
                    }
                }
                Step::LocalActivities(count) => *local_activities += count,
                Step::Children { count, steps } => {
                    let before = children;
                    children += count;
                    if self.others.children_ended < children {
                        let asked = self.others.children_asked.max(before);
                        let missing = (asked..children)
                            .map(|n| others::child(&self.workflow_id, n, &self.queue, steps));
                        return Some(missing.collect());
                    }
                }
                Step::Signal { .. } | Step::Cancel(_) | Step::Operation(_) => {
                    requests += 1;
                    if self.others.requests_ended < requests {
                        let is_new = self.others.requests_asked < requests;
                        let request = others::request(step).filter(|_| is_new);
                        return Some(request.into_iter().collect());
                    }
                }
                Step::Upsert(value) => {
                    timers += 1;
                    if self.timers_started < timers {
                        let wake = timer(timers.to_string(), Duration::from_millis(1));
                        return Some(vec![upsert(value), wake]);
                    }
                    if self.timers_fired < timers {
                        return Some(Vec::new());
                    }
                }
                Step::Continue => {
                    let rest = &self.script.steps[nth + 1..];
                    return Some(vec![others::next_run(&self.queue, rest)]);
                }
                Step::Timers(delays) => {
                    let before = timers;
                    timers += delays.len() as u32;
                    if self.timers_fired < timers {
                        if self.timers_started > before {
                            return Some(Vec::new());
                        }
                        let timers = delays
                            .iter()
                            .zip(before + 1..)
                            .map(|(ms, n)| timer(n.to_string(), Duration::from_millis(*ms)));
                        return Some(timers.collect());
                    }
                }
                Step::Signals(n) => {
                    if self.signals < *n {
                        return Some(Vec::new());
                    }
                }
                Step::Updates(n) => {
                    if updates_completed < *n {
                        return Some(Vec::new());
                    }
                }
                Step::Until(name) => {
                    if !self.awaited_seen.contains(name) {
                        return Some(Vec::new());
                    }
                }
            }
        }
        None
    }

    fn completion(&self) -> Command {
        let mut result = format!(
            "{{\"activities\":{},\"timers\":{},\"signals\":{},\"signal_digest\":{}}}",
            self.activities_completed, self.timers_fired, self.signals, self.signal_digest
        );
        let missing = self.script.result_bytes.saturating_sub(result.len());
        result.extend(std::iter::repeat_n(' ', missing));
        command(
            CommandType::CompleteWorkflowExecution,
            Of::CompleteWorkflowExecutionCommandAttributes(
                CompleteWorkflowExecutionCommandAttributes {
                    result: Some(payloads(result.into())),
                },
            ),
        )
    }
}

fn timer(timer_id: String, length: Duration) -> Command {
    command(
        CommandType::StartTimer,
        Of::StartTimerCommandAttributes(StartTimerCommandAttributes {
            timer_id,
            start_to_fire_timeout: Some(proto_messages::time::duration_to_proto(length)),
        }),
    )
}

fn upsert(value: &str) -> Command {
    let values = payloads(serde_json::Value::from(value).to_string().into()).payloads;
    let fields = values
        .into_iter()
        .map(|value| (SEARCH_ATTRIBUTE.to_owned(), value));
    command(
        CommandType::UpsertWorkflowSearchAttributes,
        Of::UpsertWorkflowSearchAttributesCommandAttributes(
            UpsertWorkflowSearchAttributesCommandAttributes {
                search_attributes: Some(SearchAttributes {
                    indexed_fields: fields.collect(),
                }),
            },
        ),
    )
}

fn command(kind: CommandType, attributes: Of) -> Command {
    Command {
        command_type: kind as i32,
        attributes: Some(attributes),
        ..Default::default()
    }
}

/// A wire timestamp as nanoseconds since the epoch; 0 when absent.
pub fn nanos(at: Option<&prost_types::Timestamp>) -> i128 {
    at.map_or(0, |t| {
        i128::from(t.seconds) * 1_000_000_000 + i128::from(t.nanos)
    })
}

#[cfg(test)]
mod tests {
    use proto_messages::temporal::api::history::v1::{
        ActivityTaskCompletedEventAttributes, ActivityTaskScheduledEventAttributes,
        ActivityTaskTimedOutEventAttributes, MarkerRecordedEventAttributes,
        TimerFiredEventAttributes, TimerStartedEventAttributes,
        WorkflowExecutionSignaledEventAttributes, WorkflowExecutionStartedEventAttributes,
    };
    use proto_messages::temporal::api::taskqueue::v1::TaskQueue;

    use super::*;

    struct Play(Progress, i64);

    impl Play {
        fn of(steps: Vec<Step>) -> Self {
            let script = Script {
                steps,
                ..Default::default()
            };
            let mut play = Self(Progress::default(), 0);
            play.event(Event::WorkflowExecutionStartedEventAttributes(Box::new(
                WorkflowExecutionStartedEventAttributes {
                    input: Some(script.input(256)),
                    task_queue: Some(TaskQueue {
                        name: "q".into(),
                        ..Default::default()
                    }),
                    ..Default::default()
                },
            )));
            play
        }

        fn event(&mut self, attributes: Event) -> Option<Fired> {
            self.1 += 1;
            self.0.take(&HistoryEvent {
                event_id: self.1,
                event_time: Some(prost_types::Timestamp {
                    seconds: self.1,
                    nanos: 0,
                }),
                attributes: Some(attributes),
                ..Default::default()
            })
        }

        fn kinds(&self) -> Vec<CommandType> {
            let answer = self.0.answer(&[], "");
            answer.commands.iter().map(|c| c.command_type()).collect()
        }
    }

    #[test]
    fn an_order_goes_through_activity_timer_and_signal() {
        let mut play = Play::of(vec![
            Step::Activities(1),
            Step::Timers(vec![1000]),
            Step::Signals(1),
        ]);
        assert_eq!(play.kinds(), [CommandType::ScheduleActivityTask]);
        play.event(Event::ActivityTaskScheduledEventAttributes(
            ActivityTaskScheduledEventAttributes::default(),
        ));
        assert!(play.kinds().is_empty(), "the activity is on its way");
        play.event(Event::ActivityTaskTimedOutEventAttributes(
            ActivityTaskTimedOutEventAttributes::default(),
        ));
        assert_eq!(play.kinds(), [CommandType::ScheduleActivityTask], "again");
        play.event(Event::ActivityTaskScheduledEventAttributes(
            ActivityTaskScheduledEventAttributes::default(),
        ));
        play.event(Event::ActivityTaskCompletedEventAttributes(
            ActivityTaskCompletedEventAttributes::default(),
        ));
        assert_eq!(play.kinds(), [CommandType::StartTimer]);
        play.event(Event::TimerStartedEventAttributes(
            TimerStartedEventAttributes {
                start_to_fire_timeout: Some(prost_types::Duration {
                    seconds: 1,
                    nanos: 0,
                }),
                ..Default::default()
            },
        ));
        let started_event_id = play.1;
        let fired = play.event(Event::TimerFiredEventAttributes(
            TimerFiredEventAttributes {
                started_event_id,
                ..Default::default()
            },
        ));
        let fired = fired.expect("due time is known");
        assert_eq!(fired.due_nanos, fired.fired_nanos);
        assert!(play.kinds().is_empty(), "waits for the signal");
        play.event(Event::WorkflowExecutionSignaledEventAttributes(
            WorkflowExecutionSignaledEventAttributes::default(),
        ));
        assert_eq!(play.kinds(), [CommandType::CompleteWorkflowExecution]);
    }

    #[test]
    fn recorded_local_activities_do_not_run_again() {
        use CommandType::{CompleteWorkflowExecution, RecordMarker};
        let mut play = Play::of(vec![
            Step::LocalActivities(2),
            Step::Signals(1),
            Step::LocalActivities(1),
        ]);
        assert_eq!(play.kinds(), [RecordMarker, RecordMarker]);
        for _ in 0..2 {
            play.event(Event::MarkerRecordedEventAttributes(
                MarkerRecordedEventAttributes {
                    marker_name: "LocalActivity".into(),
                    ..Default::default()
                },
            ));
        }
        assert!(play.kinds().is_empty(), "waits for the signal");
        play.event(Event::WorkflowExecutionSignaledEventAttributes(
            WorkflowExecutionSignaledEventAttributes::default(),
        ));
        assert_eq!(play.kinds(), [RecordMarker, CompleteWorkflowExecution]);
    }

    #[test]
    fn inputs_have_the_size_asked_for_and_read_back() {
        let script = Script {
            steps: vec![Step::Timers(vec![10, 20])],
            ..Default::default()
        };
        let input = script.input(256);
        assert_eq!(input.payloads[0].data.len(), 256 + ",\"filler\":\"\"".len());
        assert_eq!(Script::read(Some(&input)).steps, script.steps);
        assert_eq!(Script::read(None), Script::default());
    }
}
