//! Extends the chosen workflows to their children, and links each new run to its parent. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use namespaces::Namespace;
use proto_failover::meridian::backup::v1::{RestoredWorkflow, WorkflowOutcome};
use proto_ids::{Timestamp, WorkflowId};
use proto_messages::{
    schedule,
    temporal::api::{
        enums::v1::EventType,
        history::v1::{HistoryEvent, history_event::Attributes},
    },
};
use proto_replication::meridian::replication::v1::RecreateRunRequest;

use super::{
    notes::{self, repeated_activities},
    request::request,
    run::{Origin, Run, Workflow, Workflows},
    verdict::{Choice, Verdict, decide, is_child_termination},
};
use crate::outline::{Outline, Relative};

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
            let outline = run.outline_before(cut);
            let parent = outline.parent.as_ref().filter(|it| self.is_own(it));
            let children = outline.children().filter(|(_, it)| self.is_own(it));
            let children = Vec::from_iter(children.map(|(initiated, child)| {
                let choice = if was_canceled_by(run, cut, initiated, child) {
                    Choice::CanceledChild
                } else {
                    Choice::Named
                };
                (child, choice)
            }));
            for other in children.iter().map(|(child, _)| *child).chain(parent) {
                if !self.workflows.contains_key(&other.workflow_id) {
                    self.unread.insert(other.workflow_id.clone());
                }
            }
            for (child, choice) in children {
                if self.chosen.get(&child.workflow_id) < Some(&choice) {
                    self.chosen.insert(child.workflow_id.clone(), choice);
                    undecided.push(child.workflow_id.clone());
                }
            }
        }
    }

    /// Returns the workflows to write, and the outcomes of the others.
    pub fn finish(self) -> (Vec<Planned>, Vec<RestoredWorkflow>) {
        let (mut planned, mut unchanged) = (Vec::new(), Vec::new());
        let mut parents = BTreeMap::new();
        for (id, choice) in &self.chosen {
            let (Some(verdict), Some(workflow)) = (self.verdict(id), self.workflows.get(id)) else {
                unchanged.extend(self.obstacle(id, *choice));
                continue;
            };
            let notes = notes::of(workflow, &verdict, self.at, *choice);
            let mut plan = match verdict {
                Verdict::Continue { run, cut } => self.continuation(run, cut, &mut parents),
                Verdict::PutBack(run) => Planned {
                    outcome: replacement(run, WorkflowOutcome::RestoredClosed),
                    request: request(run, i64::MAX, None),
                    child_ids: BTreeSet::new(),
                },
                Verdict::Unchanged(outcome, run) => {
                    // Retention, resets and parents that finish end runs all the time.
                    let is_routine = *choice == Choice::Mistaken
                        && notes.is_empty()
                        && matches!(
                            outcome,
                            WorkflowOutcome::Finished
                                | WorkflowOutcome::NotFound
                                | WorkflowOutcome::Open
                        );
                    unchanged.extend((!is_routine).then(|| RestoredWorkflow {
                        notes,
                        ..left_unchanged(id, outcome, run)
                    }));
                    continue;
                }
            };
            plan.outcome.notes.extend(notes);
            planned.push(plan);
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

    fn continuation(
        &self,
        run: &Run,
        cut: i64,
        parents: &mut BTreeMap<String, Option<Waiting>>,
    ) -> Planned {
        let outline = run.outline_before(cut);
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
        let child_notes = outline.children().filter_map(|(_, it)| self.child_note(it));
        outcome.notes.extend(child_notes);
        let repeated = repeated_activities(run, cut, &outline);
        outcome.activities = repeated.map(|(_, activity)| activity.clone()).collect();
        let mut request = request(run, cut, parent_run_id);
        // The new run asks its children for their results, and they may be running again.
        request.later_events.retain(|event| {
            !is_child_termination(run, event, self.at)
                && event.event_type() != EventType::ChildWorkflowExecutionCanceled
        });
        let children = outline.children().filter(|(_, child)| self.is_own(child));
        Planned {
            outcome,
            request,
            child_ids: children.map(|(_, it)| it.workflow_id.clone()).collect(),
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
                outline: run.outline_before(i64::MAX),
                is_ended: false,
            });
        }
        let Verdict::Continue { run, cut } = decide(workflow, self.at, Choice::Named) else {
            return None;
        };
        Some(Waiting {
            run_id: run.new_run_id(),
            outline: run.outline_before(cut),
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

    fn child_note(&self, child: &Relative) -> Option<String> {
        if !self.is_own(child) {
            let name = child.text();
            Some(format!(
                "its child {name} is in another namespace, and is not restored"
            ))
        } else if self.is_lost(child) {
            let name = &child.workflow_id;
            Some(format!(
                "its child {name} no longer exists, so it may wait for ever"
            ))
        } else {
            None
        }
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
        self.outline.children().any(|(_, child)| {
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

/// Whether the workflow's own code had asked a pending child to cancel.
fn was_canceled_by(run: &Run, cut: i64, initiated_event_id: i64, child: &Relative) -> bool {
    let events = run.events();
    let mut events = events.filter(|event| (initiated_event_id..cut).contains(&event.event_id));
    events.any(|event| {
        matches!(&event.attributes,
            Some(Attributes::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(a))
                if a.workflow_execution.as_ref().is_some_and(|it| it.workflow_id == child.workflow_id))
    })
}

fn left_unchanged(id: &str, outcome: WorkflowOutcome, run: Option<&Run>) -> RestoredWorkflow {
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
    report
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
