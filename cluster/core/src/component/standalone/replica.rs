//! A standalone activity as a Temporal Server keeps it: a tree of state, with the tasks that are pending.

use std::collections::HashMap;

use proto_ids::{FailoverVersion, Timestamp};
use proto_messages::{
    attributes::Aliases,
    meridian::record::v1::{LastAttempt, StandaloneActivity},
    standalone::{self, ARCHETYPE},
    temporal::{
        api::{
            activity::v1::activity_execution_outcome::Value,
            common::v1::ActivityType,
            enums::v1::{ActivityExecutionStatus, PendingActivityState, WorkflowExecutionStatus},
        },
        server::api::{
            enums::v1::WorkflowExecutionState as StateName,
            history::v1::VersionHistories,
            persistence::v1::{
                self as wire, ChasmComponentAttributes, ChasmNode, ChasmTask, VersionedTransition,
                activity_attempt_node::LastFailure,
                activity_outcome_node::{Failed, Succeeded},
                activity_root::{Cancel, Pause, Status, Termination},
                chasm_component_attributes::Request,
                chasm_node_metadata::Attributes,
            },
        },
    },
};

use super::tree;
use crate::{
    MutableState,
    chasm::{blob, node},
    component::activity::{ActivityInfo, activity_state},
    task::Timeout,
    view::{at, lasting},
};

// FarmHash's Fingerprint32 of their names.
/// `activity.dispatch`
const DISPATCH: u32 = 2_628_039_524;
/// `activity.scheduleToStartTimer`
const SCHEDULE_TO_START: u32 = 1_797_225_624;
/// `activity.scheduleToCloseTimer`
const SCHEDULE_TO_CLOSE: u32 = 2_448_892_034;
/// `activity.startToCloseTimer`
const START_TO_CLOSE: u32 = 609_420_246;
/// `activity.heartbeatTimer`
const HEARTBEAT: u32 = 42_818_714;
/// `core.vis`
const VISIBILITY: u32 = 2_662_156_547;
/// `core.visTask`
const LIST: u32 = 4_193_112_626;

impl MutableState {
    /// The last transition and the whole state; `None` for a run that is no standalone activity.
    ///
    /// Of other clusters' transitions the numbers are not kept. They get the lowest that can be, so that a receiver never takes this
    /// state for newer than what it has of their version; but an end is after everything.
    pub fn to_activity_snapshot(
        &self,
        aliases: &Aliases,
    ) -> Option<(VersionedTransition, wire::WorkflowMutableState)> {
        let own = self.standalone.as_deref()?;
        let (first, last) = (transition(self.first_version(), 1), self.last_version());
        let is_later = last > self.first_version();
        let guess = match self.is_running() {
            true => transition(last, 1 + i64::from(is_later)),
            false => transition(last, i32::MAX.into()),
        };
        let latest = self.transitions.last_of(last).unwrap_or(guess);
        let history = is_later.then_some(first).into_iter().chain([latest]);
        let run = &self.execution_info;
        let info = wire::WorkflowExecutionInfo {
            namespace_id: self.key.namespace_id.to_string(),
            workflow_id: self.key.workflow_id.activity_id()?.to_owned(),
            start_time: at(self.start.start_time),
            execution_time: at(self.start.start_time),
            last_update_time: at(run.last_update_time),
            close_time: at(run.close_time),
            last_running_clock: run.last_running_clock,
            state_transition_count: latest.transition_count,
            execution_stats: Some(Default::default()),
            version_histories: Some(VersionHistories {
                current_version_history_index: 0,
                histories: vec![Default::default()],
            }),
            transition_history: history.collect(),
            ..Default::default()
        };
        let (state, status) = match run.status {
            _ if self.is_running() => (StateName::Running, WorkflowExecutionStatus::Running),
            WorkflowExecutionStatus::Completed => (StateName::Completed, run.status),
            _ => (StateName::Completed, WorkflowExecutionStatus::Failed),
        };
        let state = wire::WorkflowExecutionState {
            create_request_id: self.start.request_id.clone(),
            run_id: self.key.run_id.to_string(),
            state: state.into(),
            status: status.into(),
            start_time: at(self.start.start_time),
            last_update_versioned_transition: Some(latest),
            ..Default::default()
        };
        let whole = wire::WorkflowMutableState {
            execution_info: Some(info),
            execution_state: Some(state),
            next_event_id: 1,
            chasm_nodes: self.tree(own, aliases, first, latest),
            ..Default::default()
        };
        Some((latest, whole))
    }

    fn tree(
        &self,
        own: &StandaloneActivity,
        aliases: &Aliases,
        first: VersionedTransition,
        latest: VersionedTransition,
    ) -> HashMap<String, ChasmNode> {
        let last = self.last_attempt(own);
        let pending = self.own_activity().filter(|_| self.is_running());
        let root = pending.map(|a| with_tasks(a, self.stamp(a), latest));
        let mut root = root.unwrap_or_default();
        root.type_id = ARCHETYPE;
        if !own.links.is_empty() {
            let links = own.links.clone();
            root.requests
                .insert(self.start.request_id.clone(), Request { links });
        }
        let stamp = latest.transition_count;
        let visibility = ChasmComponentAttributes {
            type_id: VISIBILITY,
            side_effect_tasks: vec![task(LIST, None, stamp, latest, 0)],
            detached: true,
            ..Default::default()
        };
        let request = wire::ActivityRequestNode {
            input: self.start.input.clone(),
            header: self.start.header.clone(),
            user_metadata: self.start.user_metadata.clone(),
            nexus_context: self.start.nexus_context.as_deref().cloned(),
        };
        let heartbeat = wire::ActivityHeartbeatNode {
            details: last.heartbeat_details.clone(),
            time: last.heartbeat_time,
        };
        let mut attributes =
            standalone::own_attributes(self.execution_info.search_attributes.clone());
        aliases.to_names(&mut attributes);
        let data = || Attributes::DataAttributes(Default::default());
        let nodes = [
            (
                tree::ROOT,
                Attributes::ComponentAttributes(root),
                blob(&self.root(own, &last, pending)),
            ),
            (
                tree::VISIBILITY,
                Attributes::ComponentAttributes(visibility),
                blob(&wire::ChasmStamp { stamp }),
            ),
            (
                tree::ATTEMPT,
                data(),
                blob(&self.attempt(own, &last, pending)),
            ),
            (tree::REQUEST, data(), blob(&request)),
            (tree::OUTCOME, data(), blob(&outcome(own))),
            (tree::HEARTBEAT, data(), blob(&heartbeat)),
            (tree::SEARCH_ATTRIBUTES, data(), blob(&attributes)),
        ];
        let made = |(path, kind, data): (&str, _, _)| {
            (path.to_owned(), node(first, latest, kind, Some(data)))
        };
        nodes.map(made).into()
    }

    fn root(
        &self,
        own: &StandaloneActivity,
        last: &LastAttempt,
        pending: Option<&ActivityInfo>,
    ) -> wire::ActivityRoot {
        let options = last.options.clone().unwrap_or_default();
        let original = pending.and_then(|activity| activity.original_options.as_deref());
        let cancel = own.cancel.clone().map(|cancel| Cancel {
            request_id: self
                .execution_info
                .cancel_request
                .clone()
                .unwrap_or_default(),
            time: cancel.time,
            identity: cancel.identity,
            reason: cancel.reason,
        });
        let termination = Termination {
            request_id: last.terminate_request_id.clone(),
        };
        let ids = last.request_ids.clone().unwrap_or_default();
        let delay = self.start.execution_time.since(self.start.start_time);
        wire::ActivityRoot {
            activity_type: Some(ActivityType {
                name: self.start.workflow_type.name.clone(),
            }),
            original_options: Some(original.unwrap_or(&options).clone()),
            task_queue: options.task_queue,
            schedule_to_close_timeout: options.schedule_to_close_timeout,
            schedule_to_start_timeout: options.schedule_to_start_timeout,
            start_to_close_timeout: options.start_to_close_timeout,
            heartbeat_timeout: options.heartbeat_timeout,
            retry_policy: options.retry_policy,
            priority: options.priority,
            status: status(own, pending).into(),
            schedule_time: at(self.start.start_time),
            start_delay: lasting(delay).filter(|_| !delay.is_zero()),
            cancel,
            termination: (own.status() == ActivityExecutionStatus::Terminated)
                .then_some(termination),
            schedule_to_close_stamp: pending.map_or(0, |a| self.stamp(a)),
            reset_pauses: pending.is_some_and(|a| a.reset && a.pause.is_some()),
            reset_clears_heartbeat: pending.is_some_and(|a| a.reset_heartbeat),
            last_pause: last_pause(pending, ids.pause),
            last_unpause_request_id: ids.unpause,
            last_reset_request_id: ids.reset,
            last_update_options_request_id: ids.update_options,
            // Only whether there was one counts.
            first_started_time: last.earlier_complete_time.or(last.started_time),
        }
    }

    fn attempt(
        &self,
        own: &StandaloneActivity,
        last: &LastAttempt,
        pending: Option<&ActivityInfo>,
    ) -> wire::ActivityAttemptNode {
        let (failure, complete_time) = self.last_end(own, last);
        let mut attempt = wire::ActivityAttemptNode {
            count: last.number,
            started_time: last.started_time,
            complete_time,
            last_failure: failure.map(|failure| LastFailure {
                time: complete_time,
                failure: Some(failure),
            }),
            worker_identity: last.worker_identity.clone(),
            ..Default::default()
        };
        if let Some(activity) = pending {
            let (ended, next) = (
                activity.last_attempt_complete_time,
                activity.attempt_scheduled_time,
            );
            attempt.count = activity.attempt;
            attempt.stamp = self.stamp(activity);
            attempt.retry_interval = lasting(next.since(ended)).filter(|_| !ended.is_zero());
            attempt.dispatch_time = at(next);
            attempt.start_request_id = activity.request_id.clone();
        }
        attempt
    }

    fn stamp(&self, activity: &ActivityInfo) -> i32 {
        let is_delayed = self.start.execution_time > self.start.start_time;
        (activity.stamp).saturating_add(tree::stamp_lead(activity.attempt, is_delayed))
    }
}

fn transition(version: FailoverVersion, transition_count: i64) -> VersionedTransition {
    VersionedTransition {
        namespace_failover_version: version.get(),
        transition_count,
    }
}

/// Returns the current pause, or only the request id of an earlier pause.
fn last_pause(pending: Option<&ActivityInfo>, request_id: String) -> Option<Pause> {
    match pending.and_then(|activity| activity.pause.clone()) {
        Some(pause) => Some(Pause {
            time: at(pause.time),
            identity: pause.identity,
            reason: pause.reason,
            request_id: pause.request_id,
        }),
        None => (!request_id.is_empty()).then(|| Pause {
            request_id,
            ..Default::default()
        }),
    }
}

fn status(own: &StandaloneActivity, pending: Option<&ActivityInfo>) -> Status {
    use {ActivityExecutionStatus as Ended, PendingActivityState as Pending};
    match (pending.map(activity_state), own.status()) {
        (Some(Pending::CancelRequested), _) => Status::CancelRequested,
        (Some(_), _) if pending.is_some_and(|activity| activity.reset) => Status::ResetRequested,
        (Some(Pending::Started), _) => Status::Started,
        (Some(Pending::Paused), _) => Status::Paused,
        (Some(Pending::PauseRequested), _) => Status::PauseRequested,
        (Some(Pending::Scheduled | Pending::Unspecified), _) => Status::Scheduled,
        (None, Ended::Completed) => Status::Completed,
        (None, Ended::Canceled) => Status::Canceled,
        (None, Ended::Terminated) => Status::Terminated,
        (None, Ended::TimedOut) => Status::TimedOut,
        (None, _) => Status::Failed,
    }
}

fn outcome(own: &StandaloneActivity) -> wire::ActivityOutcomeNode {
    let outcome = own.outcome.clone().unwrap_or_default();
    let mut node = wire::ActivityOutcomeNode {
        retry_state: outcome.retry_state,
        ..Default::default()
    };
    match outcome.value {
        Some(Value::Result(result)) => {
            node.succeeded = Some(Succeeded {
                result: Some(result),
            })
        }
        Some(Value::Failure(failure)) => {
            node.failed = Some(Failed {
                failure: Some(failure),
            })
        }
        None => {}
    }
    node
}

/// The root of a pending activity, with its tasks.
fn with_tasks(
    activity: &ActivityInfo,
    stamp: i32,
    latest: VersionedTransition,
) -> ChasmComponentAttributes {
    let stamp = stamp.into();
    let waits = activity_state(activity) == PendingActivityState::Scheduled;
    let dispatch = waits.then(|| {
        task(
            DISPATCH,
            Some(activity.attempt_scheduled_time),
            stamp,
            latest,
            1,
        )
    });
    let timeouts = activity
        .deadlines()
        .into_iter()
        .zip(2..)
        .map(|((due, timeout), nth)| {
            let kind = match timeout {
                Timeout::ScheduleToStart => SCHEDULE_TO_START,
                Timeout::ScheduleToClose => SCHEDULE_TO_CLOSE,
                Timeout::StartToClose => START_TO_CLOSE,
                Timeout::Heartbeat => HEARTBEAT,
            };
            task(kind, Some(due), stamp, latest, nth)
        });
    ChasmComponentAttributes {
        side_effect_tasks: dispatch.into_iter().collect(),
        pure_tasks: timeouts.collect(),
        ..Default::default()
    }
}

/// The `nth` task of a transition.
fn task(
    type_id: u32,
    due: Option<Timestamp>,
    stamp: i64,
    of: VersionedTransition,
    nth: i64,
) -> ChasmTask {
    ChasmTask {
        type_id,
        scheduled_time: due.and_then(at),
        data: Some(blob(&wire::ChasmStamp { stamp })),
        versioned_transition: Some(of),
        versioned_transition_offset: nth,
        ..Default::default()
    }
}
