//! A standalone activity as a Temporal Server tells it, and the events that lead there.
//!
//! That server has no events of it, and of two states it keeps the one that was written under the higher version. The events that are
//! made here have the version of the state, so the election of branches comes to the same. They depend on nothing but the state, so
//! two Meridians make the same ones whichever states they have seen before: each version has a branch of its own from the start on,
//! and a later state of a version only adds to that.

use std::collections::{BTreeMap, HashMap};

use prost::Message;
use proto_ids::{EventId, FailoverVersion, RunKey, Timestamp};
use proto_messages::{
    attributes::Aliases,
    meridian::record::v1::{LastAttempt, OperatorRequestIds},
    standalone::{self, SCHEDULED_EVENT},
    temporal::{
        api::{
            activity::v1::ActivityOptions,
            common::v1::{Link, SearchAttributes},
            enums::v1::ActivityExecutionStatus as Ended,
            failure::v1::failure::FailureInfo,
            history::v1::{self as history, HistoryEvent},
            workflowservice::v1::StartActivityExecutionRequest,
        },
        server::api::persistence::v1::{
            self as wire, ChasmNode, activity_root::Status, chasm_node_metadata::Attributes as Kind,
        },
    },
    time::{duration_from_proto, from_proto},
};

use super::{events, tree};
use crate::{
    DecisionContext, EventBatch, IdSeed, Limits, MutableState, NonHistoryState, Refusal, Start,
    VersionHistory, VersionItem,
    component::activity::{ActivityInfo, Pause},
    event::{Attributes as A, new_event},
};

/// The whole state of a standalone activity in a Temporal Server.
#[derive(Clone, Debug)]
pub struct ToldActivity {
    /// The version under which it was started.
    pub first_version: FailoverVersion,
    /// The version of its last change.
    pub version: FailoverVersion,
    transitions: i64,
    clock: i64,
    request_id: String,
    close_time: Timestamp,
    links: Vec<Link>,
    search_attributes: SearchAttributes,
    root: wire::ActivityRoot,
    attempt: wire::ActivityAttemptNode,
    heartbeat: wire::ActivityHeartbeatNode,
    request: wire::ActivityRequestNode,
    outcome: wire::ActivityOutcomeNode,
}

/// Events that lead to such a state.
#[derive(Clone, Debug, Default)]
pub struct ToldHistory {
    /// Their branch.
    pub items: Vec<VersionItem>,
    /// Gapless, to the end of that branch.
    pub batches: Vec<EventBatch>,
}

impl ToldActivity {
    /// Reads the parts of a state. The error says what is wrong with them.
    pub fn read(
        info: &wire::WorkflowExecutionInfo,
        state: &wire::WorkflowExecutionState,
        nodes: &HashMap<String, ChasmNode>,
    ) -> Result<Self, String> {
        let versions = info.transition_history.iter();
        let versions = versions.map(|last| FailoverVersion::new(last.namespace_failover_version));
        let (first_version, version) = (versions.clone().min())
            .zip(versions.max())
            .ok_or("the activity has no transition history")?;
        let needed = [tree::ROOT, tree::ATTEMPT, tree::REQUEST, tree::OUTCOME];
        if let Some(path) = needed.iter().find(|path| !nodes.contains_key(**path)) {
            return Err(format!("the activity has no node {path:?}"));
        }
        let root = nodes[tree::ROOT].metadata.as_ref();
        let requests: BTreeMap<_, _> = match root.and_then(|root| root.attributes.as_ref()) {
            Some(Kind::ComponentAttributes(root)) => root.requests.iter().collect(),
            _ => BTreeMap::new(),
        };
        Ok(Self {
            first_version,
            version,
            transitions: (info.transition_history.last()).map_or(0, |last| last.transition_count),
            clock: info.last_running_clock,
            request_id: state.create_request_id.clone(),
            close_time: moment(info.close_time),
            links: requests
                .into_values()
                .flat_map(|of| of.links.clone())
                .collect(),
            search_attributes: data(nodes, tree::SEARCH_ATTRIBUTES)?,
            root: data(nodes, tree::ROOT)?,
            attempt: data(nodes, tree::ATTEMPT)?,
            heartbeat: data(nodes, tree::HEARTBEAT)?,
            request: data(nodes, tree::REQUEST)?,
            outcome: data(nodes, tree::OUTCOME)?,
        })
    }

    /// All events of the run. Those after the start are one batch, so that a run that has ended is never open for a moment.
    pub fn history(&self, key: &RunKey, aliases: &Aliases) -> Result<ToldHistory, Refusal> {
        let mut branch = VersionHistory::default();
        branch.extend_to(EventId::new(SCHEDULED_EVENT), self.first_version);
        let is_later = self.version > self.first_version;
        let marker = is_later.then(|| (moment(self.root.schedule_time), events::taken_over()));
        let later = [Vec::from_iter(marker), self.cancellation(), self.end()];
        let mut history = self.continuing(branch, later.concat());
        history
            .batches
            .splice(..0, self.first_batches(key, aliases)?);
        Ok(history)
    }

    /// Its end, for a run that has real events of that version, which [`Self::history`] would contradict. `None` when there is no
    /// such end to come.
    pub fn end_of(&self, run: &MutableState) -> Option<ToldHistory> {
        let lacks = self.ended().is_some() && run.is_running();
        (lacks && run.last_version() <= self.version)
            .then(|| self.continuing(run.versions.current().clone(), self.end()))
    }

    /// Whether a client has asked it to cancel.
    pub fn is_cancel_requested(&self) -> bool {
        self.root.cancel.is_some()
    }

    /// Request ids.
    pub fn non_history(&self) -> NonHistoryState {
        NonHistoryState {
            create_request_id: self.request_id.clone(),
            cancel_request_id: self.root.cancel.clone().unwrap_or_default().request_id,
            ..Default::default()
        }
    }

    fn first_batches(&self, key: &RunKey, aliases: &Aliases) -> Result<Vec<EventBatch>, Refusal> {
        let mut search_attributes = self.search_attributes.clone();
        aliases.to_fields(&mut search_attributes);
        let options = self.options();
        let (request, activity) = standalone::start(StartActivityExecutionRequest {
            activity_id: key.workflow_id.activity_id().unwrap_or_default().to_owned(),
            activity_type: self.root.activity_type.clone(),
            task_queue: options.task_queue,
            schedule_to_close_timeout: options.schedule_to_close_timeout,
            schedule_to_start_timeout: options.schedule_to_start_timeout,
            start_to_close_timeout: options.start_to_close_timeout,
            heartbeat_timeout: options.heartbeat_timeout,
            retry_policy: options.retry_policy,
            priority: options.priority,
            start_delay: self.root.start_delay,
            input: self.request.input.clone(),
            header: self.request.header.clone(),
            user_metadata: self.request.user_metadata.clone(),
            propagated_nexus_serialization_context: self.request.nexus_context.clone(),
            search_attributes: Some(search_attributes),
            links: self.links.clone(),
            ..Default::default()
        });
        let start = Start {
            key: key.clone(),
            request: Box::new(request),
            activity: Some(Box::new(activity)),
            ..Start::default()
        };
        let ctx = DecisionContext {
            now: moment(self.root.schedule_time),
            version: self.first_version,
            clock: self.clock,
            limits: &Limits::default(),
            seed: IdSeed::default(),
            principal: None,
        };
        Ok(MutableState::start(start, &ctx)?.1.events)
    }

    /// The branch with these as its next events.
    fn continuing(&self, mut branch: VersionHistory, events: Vec<(Timestamp, A)>) -> ToldHistory {
        let numbered = events.into_iter().map(|(time, attributes)| {
            let id = branch.last().unwrap_or_default().event_id.next();
            branch.extend_to(id, self.version);
            HistoryEvent {
                event_id: id.get(),
                task_id: self.clock,
                ..new_event(attributes, time, self.version)
            }
        });
        let events: Vec<_> = numbered.collect();
        ToldHistory {
            items: branch.items.to_vec(),
            batches: Vec::from_iter((!events.is_empty()).then_some(EventBatch { events })),
        }
    }

    fn cancellation(&self) -> Vec<(Timestamp, A)> {
        let Some(cancel) = self.root.cancel.clone() else {
            return Vec::new();
        };
        let asked = history::WorkflowExecutionCancelRequestedEventAttributes {
            cause: cancel.reason,
            identity: cancel.identity,
            ..Default::default()
        };
        let asked = A::WorkflowExecutionCancelRequestedEventAttributes(asked);
        [asked, events::cancel_requested()]
            .map(|event| (moment(cancel.time), event))
            .into()
    }

    fn ended(&self) -> Option<Ended> {
        match self.root.status() {
            Status::Completed => Some(Ended::Completed),
            Status::Failed => Some(Ended::Failed),
            Status::Canceled => Some(Ended::Canceled),
            Status::Terminated => Some(Ended::Terminated),
            Status::TimedOut => Some(Ended::TimedOut),
            _ => None,
        }
    }

    fn end(&self) -> Vec<(Timestamp, A)> {
        let Some(ended) = self.ended() else {
            return Vec::new();
        };
        let last_failure = self.attempt.last_failure.clone().unwrap_or_default();
        let failure = self
            .outcome
            .failed
            .clone()
            .and_then(|failed| failed.failure);
        let failure = failure.or(last_failure.failure).unwrap_or_default();
        let (scheduled_event_id, retry_state) = (SCHEDULED_EVENT, self.outcome.retry_state);
        let end = match (ended, failure.failure_info.clone()) {
            (Ended::Completed, _) => A::ActivityTaskCompletedEventAttributes(
                history::ActivityTaskCompletedEventAttributes {
                    scheduled_event_id,
                    result: self.outcome.succeeded.clone().unwrap_or_default().result,
                    ..Default::default()
                },
            ),
            (Ended::Canceled, Some(FailureInfo::CanceledFailureInfo(info))) => {
                events::canceled(info.details)
            }
            (Ended::Terminated, Some(FailureInfo::TerminatedFailureInfo(info))) => {
                A::WorkflowExecutionTerminatedEventAttributes(
                    history::WorkflowExecutionTerminatedEventAttributes {
                        reason: failure.message,
                        identity: info.identity,
                        details: None,
                    },
                )
            }
            (Ended::TimedOut, _) => A::ActivityTaskTimedOutEventAttributes(
                history::ActivityTaskTimedOutEventAttributes {
                    scheduled_event_id,
                    failure: Some(failure),
                    retry_state,
                    ..Default::default()
                },
            ),
            _ => A::ActivityTaskFailedEventAttributes(history::ActivityTaskFailedEventAttributes {
                scheduled_event_id,
                failure: Some(failure),
                retry_state,
                ..Default::default()
            }),
        };
        let last = events::last_attempt(&self.last_attempt());
        let all = match end {
            A::WorkflowExecutionTerminatedEventAttributes(_) => vec![last, end],
            _ => vec![end, last, events::end_of_run(ended)],
        };
        all.into_iter()
            .map(|event| (self.close_time, event))
            .collect()
    }

    fn last_attempt(&self) -> LastAttempt {
        LastAttempt {
            number: self.attempt.count,
            started_time: self.attempt.started_time,
            worker_identity: self.attempt.worker_identity.clone(),
            earlier_failure: self
                .attempt
                .last_failure
                .clone()
                .and_then(|last| last.failure),
            earlier_complete_time: self.attempt.complete_time,
            heartbeat_time: self.heartbeat.time,
            heartbeat_details: self.heartbeat.details.clone(),
            options: Some(self.options()),
            terminate_request_id: self.root.termination.clone().unwrap_or_default().request_id,
            // Every release must derive the same events from a state, or their digests differ.
            request_ids: None,
        }
    }

    fn request_ids(&self) -> Option<Box<OperatorRequestIds>> {
        let root = &self.root;
        let ids = OperatorRequestIds {
            pause: root.last_pause.clone().unwrap_or_default().request_id,
            unpause: root.last_unpause_request_id.clone(),
            reset: root.last_reset_request_id.clone(),
            update_options: root.last_update_options_request_id.clone(),
        };
        (ids != OperatorRequestIds::default()).then(|| Box::new(ids))
    }

    fn options(&self) -> ActivityOptions {
        let root = &self.root;
        ActivityOptions {
            task_queue: root.task_queue.clone(),
            schedule_to_close_timeout: root.schedule_to_close_timeout,
            schedule_to_start_timeout: root.schedule_to_start_timeout,
            start_to_close_timeout: root.start_to_close_timeout,
            heartbeat_timeout: root.heartbeat_timeout,
            retry_policy: root.retry_policy.clone(),
            priority: root.priority.clone(),
            start_delay: None,
        }
    }

    /// The activity unless it has ended, as [`MutableState::sync_activity`] takes it. Only the writer of a state counts its
    /// transitions, and only that count tells the order of what operators did to an attempt that runs.
    pub fn pending(&self, is_from_writer: bool) -> Option<ActivityInfo> {
        let (root, attempt, status) = (&self.root, &self.attempt, self.root.status());
        let is_paused = matches!(status, Status::Paused | Status::PauseRequested)
            || status == Status::ResetRequested && root.reset_pauses;
        let request_ids = self.request_ids();
        let is_changed =
            root.last_pause.is_some() || status == Status::ResetRequested || request_ids.is_some();
        let pause = root.last_pause.clone().unwrap_or_default();
        let lasting = |timeout: Option<_>| duration_from_proto(timeout.as_ref());
        let first = moment(root.schedule_time).plus(lasting(root.start_delay));
        let again = moment(attempt.complete_time).plus(lasting(attempt.retry_interval));
        let is_delayed = !lasting(root.start_delay).is_zero();
        self.ended().is_none().then(|| ActivityInfo {
            version: self.version,
            scheduled_event_id: EventId::new(SCHEDULED_EVENT),
            attempt: attempt.count.max(1),
            stamp: (attempt.stamp).saturating_sub(tree::stamp_lead(attempt.count, is_delayed)),
            changes: match is_from_writer && is_changed {
                true => self.transitions.try_into().unwrap_or(i32::MAX),
                false => 0,
            },
            attempt_scheduled_time: attempt
                .dispatch_time
                .as_ref()
                .map_or(first.max(again), from_proto),
            started_time: match status {
                Status::Scheduled | Status::Paused => Timestamp::ZERO,
                _ => moment(attempt.started_time),
            },
            request_id: attempt.start_request_id.clone(),
            identity: attempt.worker_identity.clone(),
            last_worker_identity: attempt.worker_identity.clone(),
            last_heartbeat_time: moment(self.heartbeat.time),
            heartbeat_details: self.heartbeat.details.clone(),
            last_failure: attempt.last_failure.clone().and_then(|last| last.failure),
            last_attempt_complete_time: moment(attempt.complete_time),
            pause: is_paused.then(|| Pause {
                time: moment(pause.time),
                identity: pause.identity,
                reason: pause.reason,
                request_id: pause.request_id,
                rule_id: String::new(),
            }),
            reset: status == Status::ResetRequested,
            reset_heartbeat: root.reset_clears_heartbeat,
            request_ids,
            task_queue: root.task_queue.clone().unwrap_or_default().name,
            schedule_to_close_timeout: lasting(root.schedule_to_close_timeout),
            schedule_to_start_timeout: lasting(root.schedule_to_start_timeout),
            start_to_close_timeout: lasting(root.start_to_close_timeout),
            heartbeat_timeout: lasting(root.heartbeat_timeout),
            retry_policy: root.retry_policy.clone(),
            priority: root.priority.clone(),
            ..Default::default()
        })
    }
}

/// What a node holds; nothing where there is none.
fn data<M: Message + Default>(nodes: &HashMap<String, ChasmNode>, path: &str) -> Result<M, String> {
    let blob = nodes.get(path).and_then(|node| node.data.clone());
    M::decode(blob.unwrap_or_default().data)
        .map_err(|error| format!("cannot decode the activity's node {path:?}: {error}"))
}

fn moment(time: Option<prost_types::Timestamp>) -> Timestamp {
    time.as_ref().map(from_proto).unwrap_or_default()
}
