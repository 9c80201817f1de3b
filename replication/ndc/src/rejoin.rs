//! What servers will do with events that the winning side lacks. Pure. These are the rules of this crate and
//! `replication/src/apply`, as far as two descriptions tell; `the_plan_of_a_rejoin_is_what_happens` holds the two together.

use std::collections::BTreeSet;

use cluster_core::VersionItem;
use proto_ids::FailoverVersion;
use proto_messages::temporal::{
    api::history::v1::{HistoryEvent, history_event::Attributes},
    server::api::persistence::v1::WorkflowMutableState,
};
use serde::Serialize;

use crate::{
    branch::lowest_common_ancestor,
    reapply::is_reappliable,
    target::{ReapplyTarget, Relation},
};

/// A run as one cluster has it.
pub struct Run {
    /// The workflow id.
    pub workflow_id: String,
    /// The run id.
    pub run_id: String,
    /// The first run of its chain.
    first_run_id: String,
    /// The current one first.
    branches: Vec<Vec<VersionItem>>,
    /// Orders the runs of one version.
    clock: i64,
    target: ReapplyTarget,
    /// What it would not take a second time.
    taken: BTreeSet<Request>,
    /// The number of buffered events.
    pub buffered: usize,
}

/// Something from outside, with the id by which its copies are known, if it has one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Request {
    Signal(String),
    Update(String),
    Cancel,
    Termination,
    Callback,
    /// The start or the end of the Nexus operation that this event has scheduled.
    Report(i64),
}

/// How the two sides stand with a run; the least harmful last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Class {
    /// The branches differ, and only one side has closed the run.
    ClosedOnOneSide,
    /// Each side started its own run under the workflow id.
    StartedOnBoth,
    /// Both sides wrote different events.
    Diverged,
    /// The winning side is only missing events.
    Behind,
}

/// What becomes of a lost event that came from outside, unless it stays on the side branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Fate {
    /// The event is reapplied.
    DeliveredAgain,
    /// That depends on which events travel together, or on when a schedule was last changed.
    PerhapsDeliveredAgain,
}

/// The end of a branch that the winning side does not have.
pub struct Lacking {
    /// The last event that it has; zero for none.
    pub shared: VersionItem,
    /// The last event of the branch.
    pub last: VersionItem,
    /// Whether another branch or run counts instead.
    pub loses: bool,
    /// The kind of conflict.
    pub class: Class,
}

/// The current run of the winning side, as it takes lost events one after the other.
pub struct Receiver {
    first_run_id: String,
    target: ReapplyTarget,
    /// Whether a signal has reset the run.
    is_reset: bool,
    taken: BTreeSet<Request>,
}

/// The predicted effect of a losing branch on the current run.
pub struct Received {
    /// The events that are reapplied, or may be.
    pub again: Vec<Again>,
    /// Whether a signal reopens the closed workflow as a new run.
    pub reopens: bool,
}

/// A lost event that is reapplied, or may be.
#[derive(Debug, Serialize)]
pub struct Again {
    /// The event's id on the losing branch.
    pub event_id: i64,
    /// The kind of event, such as "signal".
    pub what: &'static str,
    /// Whether it is certain to be reapplied.
    pub fate: Fate,
}

impl From<WorkflowMutableState> for Run {
    fn from(state: WorkflowMutableState) -> Self {
        let info = state.execution_info.unwrap_or_default();
        let execution = state.execution_state.unwrap_or_default();
        let histories = info.version_histories.unwrap_or_default();
        let mut branches = Vec::new();
        for (index, history) in (0..).zip(histories.histories) {
            let items = history.items.iter().map(|item| VersionItem {
                event_id: item.event_id.into(),
                version: item.version.into(),
            });
            match index == histories.current_version_history_index {
                true => branches.insert(0, items.collect()),
                false => branches.push(items.collect()),
            }
        }
        let last_task = info.last_completed_workflow_task_started_event_id;
        let target = ReapplyTarget::of(execution.status(), last_task);
        let first_run_id = match info.first_execution_run_id.is_empty() {
            true => execution.run_id.clone(),
            false => info.first_execution_run_id,
        };
        let signals = state.signal_requested_ids.into_iter().map(Request::Signal);
        let updates = info.update_infos.into_keys().map(Request::Update);
        let cancel = info.cancel_requested.then_some(Request::Cancel);
        Self {
            workflow_id: info.workflow_id,
            run_id: execution.run_id,
            first_run_id,
            branches,
            clock: info.last_running_clock,
            target,
            taken: signals.chain(updates).chain(cancel).collect(),
            buffered: state.buffered_events.len(),
        }
    }
}

impl Run {
    /// Its place among the runs of its workflow id, oldest first.
    pub fn order(&self) -> (FailoverVersion, i64) {
        (self.last().version, self.clock)
    }

    /// Returns the part of each losing branch that the current branch does not have.
    pub fn losing_branches(&self) -> Vec<Lacking> {
        let losing = self.branches.iter().skip(1).filter_map(|branch| {
            Some(Lacking {
                shared: lowest_common_ancestor(self.items(), branch).unwrap_or_default(),
                last: *branch.last()?,
                loses: true,
                class: Class::Diverged,
            })
        });
        losing.collect()
    }

    fn is_open(&self) -> bool {
        self.target == ReapplyTarget::Running
    }

    fn items(&self) -> &[VersionItem] {
        self.branches.first().map_or(&[], Vec::as_slice)
    }

    fn last(&self) -> VersionItem {
        self.items().last().copied().unwrap_or_default()
    }
}

/// What the winning side lacks of a run of the losing one. It has that run as `there`, and `current` under the workflow id.
pub fn lacking(run: &Run, there: Option<&Run>, current: Option<&Run>) -> Vec<Lacking> {
    let of_branch = |branch: &Vec<VersionItem>| {
        let last = *branch.last()?;
        let held = there.iter().flat_map(|there| &there.branches);
        let held = held.filter_map(|held| lowest_common_ancestor(held, branch));
        let held = held.max_by_key(|item| item.event_id).unwrap_or_default();
        let is_later = |other: &&Run| last.version < other.last().version;
        let forked = there
            .filter(|there| lowest_common_ancestor(there.items(), branch) != Some(there.last()));
        let rival = current
            .filter(|current| current.run_id != run.run_id)
            .filter(is_later);
        let is_own_start = |rival: &Run| {
            let began_later = rival
                .items()
                .first()
                .is_some_and(|first| last.version < first.version);
            began_later && rival.first_run_id != run.first_run_id
        };
        let class = match (forked, rival) {
            (None, None) => Class::Behind,
            (None, Some(rival)) if is_own_start(rival) => Class::StartedOnBoth,
            (Some(there), _) if there.is_open() != run.is_open() => Class::ClosedOnOneSide,
            _ => Class::Diverged,
        };
        (held != last).then(|| Lacking {
            shared: held,
            last,
            loses: forked.filter(is_later).or(rival).is_some(),
            class,
        })
    };
    run.branches.iter().filter_map(of_branch).collect()
}

impl Request {
    fn of(event: &HistoryEvent) -> Option<Self> {
        if !is_reappliable(event) {
            return None;
        }
        let update = match event.attributes.as_ref()? {
            Attributes::WorkflowExecutionSignaledEventAttributes(a) => {
                return Some(Self::Signal(a.request_id.clone()));
            }
            Attributes::WorkflowExecutionCancelRequestedEventAttributes(_) => {
                return Some(Self::Cancel);
            }
            Attributes::WorkflowExecutionTerminatedEventAttributes(_) => {
                return Some(Self::Termination);
            }
            Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(_) => {
                return Some(Self::Callback);
            }
            Attributes::NexusOperationStartedEventAttributes(a) => {
                return Some(Self::Report(a.scheduled_event_id));
            }
            Attributes::NexusOperationCompletedEventAttributes(a) => {
                return Some(Self::Report(a.scheduled_event_id));
            }
            Attributes::NexusOperationFailedEventAttributes(a) => {
                return Some(Self::Report(a.scheduled_event_id));
            }
            Attributes::NexusOperationCanceledEventAttributes(a) => {
                return Some(Self::Report(a.scheduled_event_id));
            }
            Attributes::WorkflowExecutionUpdateAdmittedEventAttributes(a) => &a.request,
            Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(a) => &a.accepted_request,
            _ => return None,
        };
        Some(Self::Update(
            update.as_ref()?.meta.as_ref()?.update_id.clone(),
        ))
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Signal(_) => "signal",
            Self::Update(_) => "update",
            Self::Cancel => "cancel request",
            Self::Termination => "termination",
            Self::Callback => "callback",
            Self::Report(_) => "Nexus report",
        }
    }
}

impl Receiver {
    /// Before it has taken anything.
    pub fn of(current: Option<&Run>) -> Self {
        Self {
            first_run_id: current
                .map(|run| run.first_run_id.clone())
                .unwrap_or_default(),
            target: current.map_or(ReapplyTarget::Closed, |run| run.target),
            is_reset: false,
            taken: current.map(|run| run.taken.clone()).unwrap_or_default(),
        }
    }

    /// Predicts which events of a losing branch of `source` are reapplied. Call it for each branch
    /// in order.
    pub fn receive(&mut self, source: &Run, events: &[HistoryEvent]) -> Received {
        let relation = Relation::of(
            &source.workflow_id,
            &source.first_run_id,
            &self.first_run_id,
        );
        let admitted = events.iter().filter(|event| relation.admits(event));
        let reopens = !self.is_reset && self.target.is_reset_for(admitted.clone());
        self.is_reset |= reopens;
        let is_schedule = source
            .workflow_id
            .starts_with(proto_messages::schedule::ID_PREFIX);
        let again = admitted.filter_map(|event| {
            let request = Request::of(event)?;
            let mut fate = self.take(&request)?;
            // A later change supersedes the deletion, and a run's description does not show one.
            if is_schedule && request == Request::Termination {
                fate = Fate::PerhapsDeliveredAgain;
            }
            Some(Again {
                event_id: event.event_id,
                what: request.name(),
                fate,
            })
        });
        Received {
            again: again.collect(),
            reopens,
        }
    }

    fn take(&mut self, request: &Request) -> Option<Fate> {
        let fate = match (self.target, request) {
            (ReapplyTarget::Running, _) => Fate::DeliveredAgain,
            (_, Request::Signal(_)) if self.is_reset => Fate::DeliveredAgain,
            _ if self.is_reset => Fate::PerhapsDeliveredAgain,
            _ => return None,
        };
        if self.target == ReapplyTarget::Running && *request == Request::Termination {
            self.target = ReapplyTarget::Closed;
        }
        let has_no_id = [Request::Signal(String::new()), Request::Callback].contains(request);
        (has_no_id || self.taken.insert(request.clone())).then_some(fate)
    }
}
