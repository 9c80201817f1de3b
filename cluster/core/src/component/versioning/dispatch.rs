//! Decides whether the worker that matching chose may start a task.
//!
//! Matching and history learn of a routing change at different times. A task starts only when both
//! agree, so a lagging matching host cannot move a run back to an older version.

use cluster_deployments::{Deployments, Version};
use proto_messages::{
    meridian::record::v1::VersionDirective,
    temporal::api::{
        enums::v1::TaskQueueType, history::v1::DeclinedTargetVersionUpgrade,
        workflow::v1::DeploymentVersionTransition,
    },
};

use crate::{
    MutableState, Refusal,
    component::{
        activity::{StartActivity, set_worker_version},
        workflow_task::{MoveToNormalQueue, StartWorkflowTask},
    },
    decision::Decision,
    request::Decide,
    task::TaskKind,
};

/// A request to start a task, with the task's routing. It can succeed without starting the task;
/// the run then dispatches the task again.
#[derive(Clone, Debug)]
pub struct Dispatched<R> {
    /// The request.
    pub start: R,
    /// The version of the worker; `None` if it is unversioned.
    pub worker: Option<Version>,
    /// The directive that the task was queued with.
    pub directive: Option<VersionDirective>,
    /// Whether the worker polled its sticky queue.
    pub sticky: bool,
}

impl<R> Dispatched<R> {
    /// Refuses a worker of the wrong version. Matching keeps the task unless a newer copy exists.
    fn misrouted(&self, ms: &MutableState, obsolete: Refusal) -> Refusal {
        match self.sticky || self.directive != ms.version_directive() {
            true => obsolete,
            false => Refusal::NotReady("the task is routed to another worker version".into()),
        }
    }
}

impl Decide for Dispatched<StartWorkflowTask> {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let (ms, deployments) = (&*decision.ms, &decision.ctx.limits.deployments);
        let scheduled_event_id = self.start.scheduled_event_id;
        let waiting = ms.execution_info.workflow_task.as_ref().filter(|task| {
            task.scheduled_event_id == scheduled_event_id && !ms.has_started_workflow_task()
        });
        let Some(task) = waiting else {
            return self.start.decide(decision);
        };
        if ms.workflow_destination(deployments) != self.worker {
            return match task.sticky && self.sticky {
                true => MoveToNormalQueue { scheduled_event_id }.decide(decision),
                false => Err(self.misrouted(ms, Refusal::WorkflowTaskNotFound)),
            };
        }
        // A speculative task may be dropped, and then no completion would end the transition.
        let moves = !task.speculative
            && (ms.is_move_to(self.worker.as_ref()) || ms.version_transition().is_some());
        self.start.decide(decision)?;
        if moves {
            decision
                .ms
                .begin_version_transition(self.worker, deployments);
        }
        Ok(())
    }
}

impl Decide for Dispatched<StartActivity> {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let (ms, deployments) = (&*decision.ms, &decision.ctx.limits.deployments);
        let StartActivity {
            scheduled_event_id,
            attempt,
            stamp,
            ..
        } = self.start;
        let is_waiting = ms.is_pending(&TaskKind::Activity {
            scheduled_event_id,
            attempt,
            stamp,
        });
        let Some(activity) = ms
            .activities
            .get(&scheduled_event_id)
            .filter(|_| is_waiting)
        else {
            return self.start.decide(decision);
        };
        if ms.destination(deployments, &activity.task_queue, TaskQueueType::Activity) != self.worker
        {
            return Err(self.misrouted(ms, Refusal::ActivityNotFound));
        }
        if ms.version_transition().is_none() {
            // An activity must not run on a version before its workflow has moved there.
            let moves = ms.is_move_to(self.worker.as_ref())
                && ms.workflow_destination(deployments) == self.worker;
            if !moves {
                self.start.decide(decision)?;
                set_worker_version(decision, scheduled_event_id, self.worker);
                return Ok(());
            }
            decision
                .ms
                .begin_version_transition(self.worker, deployments);
        }
        // Matching drops the task, so the transition, whose end dispatches it, must be durable.
        decision.change();
        if decision.ms.execution_info.workflow_task.is_none() {
            decision.ms.execution_info.0.sticky = None;
        }
        decision.schedule_workflow_task()
    }
}

impl MutableState {
    /// Decides whether the workflow task that is starting announces a new target version. A pinned
    /// workflow can then upgrade by continuing as new.
    pub(crate) fn announce_target_version(&mut self, deployments: &Deployments) {
        let announced = self.new_target_version(deployments);
        if announced.as_ref() != self.announced_target() {
            self.execution_info
                .0
                .task_versioning
                .get_or_insert_default()
                .announced = announced;
        }
    }

    fn new_target_version(
        &self,
        deployments: &Deployments,
    ) -> Option<DeclinedTargetVersionUpgrade> {
        let state = self
            .versioning()
            .filter(|state| state.versioning_override.is_none())?;
        let (task_queue, id) = (&self.start.task_queue, self.key.workflow_id.as_str());
        let target = deployments.destination(task_queue, TaskQueueType::Workflow, id, None);
        let revision_number = self.task_queue_revision(deployments);
        let is_declined = state.declined.as_ref().is_some_and(|declined| {
            declined.deployment_version.as_ref() == target
                && revision_number <= declined.revision_number
        });
        (target != Some(self.pinned_version()?) && !is_declined).then(|| {
            DeclinedTargetVersionUpgrade {
                deployment_version: target.cloned(),
                revision_number,
            }
        })
    }

    fn is_move_to(&self, worker: Option<&Version>) -> bool {
        self.worker_version() != worker && self.pinned_version().is_none() && self.has_worker()
    }

    fn begin_version_transition(&mut self, to: Option<Version>, deployments: &Deployments) {
        let revision = self.task_queue_revision(deployments);
        let task = self
            .execution_info
            .0
            .task_versioning
            .get_or_insert_default();
        task.revision = revision;
        task.transition = Some(DeploymentVersionTransition {
            deployment_version: to,
            ..Default::default()
        });
    }

    fn task_queue_revision(&self, deployments: &Deployments) -> i64 {
        let route = deployments.route(&self.start.task_queue, TaskQueueType::Workflow);
        route.map_or(0, |route| route.revision)
    }
}
