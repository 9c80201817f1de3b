//! Extends the chosen workflows to their children, and links each new run to its parent. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use namespaces::Namespace;
use proto_failover::meridian::backup::v1::{RestoredWorkflow, WorkflowOutcome};
use proto_ids::{Timestamp, WorkflowId};
use proto_messages::{
    Wire, schedule,
    temporal::api::{
        enums::v1::EventType,
        history::v1::{History, HistoryEvent, history_event::Attributes},
    },
};
use proto_replication::meridian::replication::v1::{RecreateRunRequest, RunRecord};

use super::{
    run::{Origin, Run, Workflow, Workflows},
    verdict::{Choice, Verdict, decide, is_child_termination},
};
use crate::{
    copy::reported_activity,
    outline::{Outline, Pending, Relative, scheduled_activity},
};

pub(super) struct Families {
    namespace: Arc<Namespace>,
    at: Timestamp,
    chosen: BTreeMap<String, Choice>,
    /// The chosen workflows and their parents.
    workflows: BTreeMap<String, Workflow>,
    unread: BTreeSet<String>,
    bytes: usize,
}

/// A workflow that is to be restored.
pub(super) struct Planned {
    /// What is reported if the write succeeds.
    pub outcome: RestoredWorkflow,
    pub request: RecreateRunRequest,
    /// The children that it waits for.
    pub child_ids: BTreeSet<String>,
}

/// A run that waits for children, or will once it is restored.
struct Waiting {
    run_id: String,
    outline: Outline,
    is_ended: bool,
}

impl Families {
    pub fn new(
        namespace: Arc<Namespace>,
        at: Timestamp,
        ids: BTreeSet<String>,
        choice: Choice,
    ) -> Self {
        Self {
            namespace,
            at,
            chosen: ids.iter().map(|id| (id.clone(), choice)).collect(),
            workflows: BTreeMap::new(),
            unread: ids,
            bytes: 0,
        }
    }

    /// Returns the workflows to read next.
    pub fn unread(&mut self) -> Option<BTreeSet<String>> {
        Some(std::mem::take(&mut self.unread)).filter(|ids| !ids.is_empty())
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn add(&mut self, ids: BTreeSet<String>, mut read: Workflows) {
        self.bytes = read.bytes;
        for id in &ids {
            let workflow = read.by_id.remove(id).unwrap_or_default();
            self.workflows.insert(id.clone(), workflow);
        }
        let mut undecided = Vec::from_iter(ids);
        while let Some(id) = undecided.pop() {
            let Some(Verdict::Continue { run, cut }) = self.verdict(&id) else {
                continue;
            };
            let outline = outline_before(run, cut);
            let own = |other: &&Relative| self.is_own(other);
            let parent = outline
                .parent
                .as_ref()
                .filter(own)
                .map(|it| it.workflow_id.clone());
            let children = outline
                .children()
                .filter(own)
                .filter(|it| !was_canceled_by(run, cut, it));
            let children = Vec::from_iter(children.map(|it| it.workflow_id.clone()));
            for other in children.iter().chain(&parent) {
                if !self.workflows.contains_key(other) {
                    self.unread.insert(other.clone());
                }
            }
            for child in children {
                if self.chosen.insert(child.clone(), Choice::Named) != Some(Choice::Named) {
                    undecided.push(child);
                }
            }
        }
    }

    /// Returns the workflows to write, and the outcomes of the others.
    pub fn finish(self) -> (Vec<Planned>, Vec<RestoredWorkflow>) {
        let (mut planned, mut unchanged) = (Vec::new(), Vec::new());
        let mut parents = BTreeMap::new();
        for (id, choice) in &self.chosen {
            match self.verdict(id) {
                Some(Verdict::Continue { run, cut }) => {
                    planned.push(self.continuation(run, cut, &mut parents));
                }
                Some(Verdict::PutBack(run)) => planned.push(Planned {
                    outcome: replacement(run, WorkflowOutcome::RestoredClosed),
                    request: request(run, i64::MAX, None),
                    child_ids: BTreeSet::new(),
                }),
                Some(Verdict::Unchanged(outcome, run)) => {
                    // Retention, resets and parents that finish end runs all the time.
                    let is_routine = [
                        WorkflowOutcome::Finished,
                        WorkflowOutcome::NotFound,
                        WorkflowOutcome::Open,
                    ];
                    if *choice != Choice::Mistaken || !is_routine.contains(&outcome) {
                        unchanged.push(self.unchanged(id, outcome, run));
                    }
                }
                None => unchanged.extend(self.obstacle(id, *choice)),
            }
        }
        (planned, unchanged)
    }

    /// Returns `None` if the workflow is not chosen, has not been read, or has an obstacle.
    fn verdict(&self, id: &str) -> Option<Verdict<'_>> {
        let workflow = self
            .workflows
            .get(id)
            .filter(|it| it.damage.is_empty() && is_workflow(id))?;
        Some(decide(workflow, self.at, *self.chosen.get(id)?))
    }

    fn obstacle(&self, id: &str, choice: Choice) -> Option<RestoredWorkflow> {
        let workflow = self.workflows.get(id)?;
        let cause = match workflow.damage.first_key_value() {
            Some((run_id, cause)) => format!("its run {run_id} cannot be read: {cause}"),
            None if choice == Choice::Mistaken
                && !matches!(decide(workflow, self.at, choice), Verdict::Continue { .. }) =>
            {
                return None;
            }
            None => {
                "schedules and standalone activities and operations can be restored only into a \
                     new namespace, with --as"
                    .to_owned()
            }
        };
        Some(RestoredWorkflow {
            workflow_id: id.to_owned(),
            outcome: WorkflowOutcome::Failed.into(),
            notes: vec![cause],
            ..RestoredWorkflow::default()
        })
    }

    fn unchanged(&self, id: &str, outcome: WorkflowOutcome, run: Option<&Run>) -> RestoredWorkflow {
        let Some(run) = run else {
            return RestoredWorkflow {
                workflow_id: id.to_owned(),
                outcome: outcome.into(),
                ..RestoredWorkflow::default()
            };
        };
        let mut report = replacement(run, outcome);
        if outcome != WorkflowOutcome::AlreadyRestored {
            report.new_run_id.clear();
        }
        let is_canceled = |event: &HistoryEvent| {
            event.event_type() == EventType::WorkflowExecutionCancelRequested
                && self.at < run.time_of(event)
        };
        if outcome == WorkflowOutcome::Open && run.events().any(is_canceled) {
            report
                .notes
                .push("its cancellation was requested after that time".to_owned());
        }
        if outcome == WorkflowOutcome::Finished
            && let Some(close) = run.close()
            && close.event_type() != EventType::WorkflowExecutionCompleted
        {
            let kind = close.event_type();
            report.notes.push(format!(
                "it ended with {kind:?}; `temporal workflow reset` can continue it"
            ));
        }
        report
    }

    fn continuation(
        &self,
        run: &Run,
        cut: i64,
        parents: &mut BTreeMap<String, Option<Waiting>>,
    ) -> Planned {
        let outline = outline_before(run, cut);
        let mut outcome = replacement(run, WorkflowOutcome::Restored);
        let mut parent_run_id = None;
        if let Some(parent) = &outline.parent {
            let waiting = parents.entry(parent.workflow_id.clone());
            let waiting = waiting.or_insert_with(|| self.waiting(&parent.workflow_id));
            let waiting = waiting
                .as_ref()
                .filter(|it| self.is_own(parent) && it.awaits(run));
            parent_run_id = waiting.map(|it| it.run_id.clone());
            outcome.notes.extend(self.parent_note(run, parent, waiting));
        }
        outcome.notes.extend(self.notes(run, cut, &outline));
        let later = run.events().filter(|event| cut <= event.event_id);
        let finished = BTreeSet::from_iter(later.clone().filter_map(reported_activity));
        let pending = outline
            .activities()
            .filter(|(id, _)| !finished.contains(id));
        outcome
            .activities
            .extend(pending.map(|(_, activity)| activity.clone()));
        for event in later {
            outcome
                .activities
                .extend(scheduled_activity(event).map(|mut activity| {
                    activity.has_finished = finished.contains(&event.event_id);
                    activity
                }));
        }
        let mut request = request(run, cut, parent_run_id);
        // The new run asks its children for their results, and they may be running again.
        request.later_events.retain(|event| {
            !is_child_termination(run, event, self.at)
                && event.event_type() != EventType::ChildWorkflowExecutionCanceled
        });
        let children = outline.children().filter(|child| self.is_own(child));
        Planned {
            outcome,
            request,
            child_ids: children.map(|child| child.workflow_id.clone()).collect(),
        }
    }

    /// Returns the run of a workflow that is open, or that a restore would create.
    fn waiting(&self, id: &str) -> Option<Waiting> {
        let workflow = self.workflows.get(id)?;
        let mut runs = workflow.runs.values();
        if let Some(run) = runs.find(|run| run.close().is_none() && run.origin == Origin::Namespace)
        {
            return Some(Waiting {
                run_id: run.record.run_id.clone(),
                outline: outline_before(run, i64::MAX),
                is_ended: false,
            });
        }
        let Verdict::Continue { run, cut } = decide(workflow, self.at, Choice::Named) else {
            return None;
        };
        Some(Waiting {
            run_id: run.new_run_id(),
            outline: outline_before(run, cut),
            is_ended: !matches!(self.verdict(id), Some(Verdict::Continue { .. })),
        })
    }

    fn parent_note(
        &self,
        run: &Run,
        parent: &Relative,
        waiting: Option<&Waiting>,
    ) -> Option<String> {
        let name = &parent.workflow_id;
        if let Some(waiting) = waiting {
            let note =
                format!("its parent {name} was ended too, and is not among the chosen workflows");
            return waiting.is_ended.then_some(note);
        }
        let reports_end = |event: &HistoryEvent| {
            let child = match &event.attributes {
                Some(Attributes::ChildWorkflowExecutionTerminatedEventAttributes(a)) => {
                    &a.workflow_execution
                }
                Some(Attributes::ChildWorkflowExecutionCanceledEventAttributes(a)) => {
                    &a.workflow_execution
                }
                _ => return false,
            };
            child
                .as_ref()
                .is_some_and(|child| child.run_id == run.record.run_id)
        };
        let runs = self
            .workflows
            .get(name)
            .into_iter()
            .flat_map(|it| it.runs.values());
        if !self.is_own(parent) {
            Some(format!(
                "its parent {} has seen it end, and will not get its result",
                parent.text()
            ))
        } else if runs.flat_map(Run::events).any(reports_end) {
            Some(format!(
                "its parent {name} has seen it end, and gets its result only if you reset the parent \
                 to an earlier workflow task"
            ))
        } else {
            None
        }
    }

    fn notes(&self, run: &Run, cut: i64, outline: &Outline) -> Vec<String> {
        let mut notes = Vec::new();
        if run.close().is_none() {
            notes.push(
                "it was deleted before the backup had read its last events, so it may repeat work"
                    .to_owned(),
            );
        }
        for url in &outline.callback_urls {
            notes.push(format!(
                "its caller at {url} has seen it end, and may ignore its result"
            ));
        }
        for event in run.events().filter(|event| event.event_id < cut) {
            if let Some(Attributes::ChildWorkflowExecutionTerminatedEventAttributes(a)) =
                &event.attributes
                && let Some(child) = a.workflow_execution.as_ref()
                && is_child_termination(run, event, self.at)
            {
                notes.push(format!(
                    "it has seen the termination of its child {}",
                    child.workflow_id
                ));
            }
        }
        for pending in outline.pending.values() {
            match pending {
                Pending::Child(child) if child.run_id.is_none() => {}
                Pending::Child(child) if !self.is_own(child) => {
                    notes.push(format!("its child {} is in another namespace, and is not restored", child.text()));
                }
                Pending::Child(child) if self.is_lost(child) => {
                    notes.push(format!("its child {} no longer exists, so it may wait for ever", child.workflow_id));
                }
                Pending::Operation { name, .. } => notes.push(format!(
                    "it waits for the Nexus operation {name}, whose result is lost if it has arrived since the mistake"
                )),
                _ => {}
            }
        }
        notes
    }

    /// Whether no run of the child's chain can report to its parent.
    fn is_lost(&self, child: &Relative) -> bool {
        let Some(workflow) = self.workflows.get(&child.workflow_id) else {
            return false;
        };
        let is_child = |run: &Run| Some(run.first_run_id()) == child.run_id.as_deref();
        match self.verdict(&child.workflow_id) {
            Some(Verdict::Continue { run, .. } | Verdict::PutBack(run)) => !is_child(run),
            _ => {
                let mut stored = workflow
                    .runs
                    .values()
                    .filter(|run| run.origin == Origin::Namespace);
                let has_first = child
                    .run_id
                    .as_ref()
                    .is_some_and(|id| workflow.stored_run_ids.contains(id));
                !has_first && !stored.any(is_child)
            }
        }
    }

    fn is_own(&self, other: &Relative) -> bool {
        other.is_in(&self.namespace.name, &self.namespace.id)
    }
}

impl Waiting {
    fn awaits(&self, run: &Run) -> bool {
        self.outline.children().any(|child| {
            child.workflow_id == run.record.workflow_id
                && child.run_id.as_deref() == Some(run.first_run_id())
        })
    }
}

fn is_workflow(id: &str) -> bool {
    !id.starts_with(schedule::ID_PREFIX)
        && !id.starts_with(WorkflowId::ACTIVITY_PREFIX)
        && !id.starts_with(WorkflowId::OPERATION_PREFIX)
}

fn outline_before(run: &Run, cut: i64) -> Outline {
    let mut outline = Outline::default();
    for event in run.events().take_while(|event| event.event_id < cut) {
        outline.add(event);
    }
    outline
}

/// Whether the workflow's own code had asked the child to cancel, which is no mistake.
fn was_canceled_by(run: &Run, cut: i64, child: &Relative) -> bool {
    let mut events = run.events().filter(|event| event.event_id < cut);
    events.any(|event| {
        matches!(&event.attributes,
            Some(Attributes::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(a))
                if a.workflow_execution.as_ref().is_some_and(|it| it.workflow_id == child.workflow_id))
    })
}

fn replacement(run: &Run, outcome: WorkflowOutcome) -> RestoredWorkflow {
    let workflow_type = run.started().and_then(|it| it.workflow_type.clone());
    RestoredWorkflow {
        workflow_id: run.record.workflow_id.clone(),
        outcome: outcome.into(),
        run_id: run.record.run_id.clone(),
        new_run_id: run.new_run_id(),
        workflow_type: workflow_type.unwrap_or_default().name,
        ..RestoredWorkflow::default()
    }
}

/// A child names its parent's new run, so that only that run's parent-close policy can end it.
fn request(run: &Run, cut: i64, parent_run_id: Option<String>) -> RecreateRunRequest {
    let kept = run.batches.iter().map(|batch| {
        let events = batch.events.iter().filter(|event| event.event_id < cut);
        History {
            events: events.cloned().collect(),
        }
    });
    let mut kept = Vec::from_iter(kept.filter(|batch| !batch.events.is_empty()));
    let first = kept.first_mut().and_then(|batch| batch.events.first_mut());
    if let Some(Attributes::WorkflowExecutionStartedEventAttributes(started)) =
        first.and_then(|event| event.attributes.as_mut())
    {
        // An empty id means the run's own, which is about to change.
        started.first_execution_run_id = run.first_run_id().to_owned();
        if started.original_execution_run_id.is_empty() {
            started
                .original_execution_run_id
                .clone_from(&run.record.run_id);
        }
        if let Some((parent, run_id)) = started
            .parent_workflow_execution
            .as_mut()
            .zip(parent_run_id)
        {
            parent.run_id = run_id;
        }
    }
    let buffered = run.record.state.iter().flat_map(|state| &state.buffered);
    let later = run.events().filter(|event| cut <= event.event_id);
    RecreateRunRequest {
        record: Some(RunRecord {
            first_event_id: 1,
            batches: kept.iter().map(Wire::to_wire).collect(),
            ..run.record.clone()
        }),
        new_run_id: run.new_run_id(),
        later_events: later
            .chain(buffered.flat_map(|it| &it.events))
            .cloned()
            .collect(),
        ..RecreateRunRequest::default()
    }
}
