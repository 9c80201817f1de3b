//! Timer tasks that are due.

use proto_ids::{
    Timestamp,
    mutant::{self, Mutant},
};

use super::Decide;
use crate::{Refusal, component, decision::Decision, task::TaskKind};

/// A timer task is due. State is checked again: what no longer applies changes nothing. `NotDue` when its time has not
/// come by the decision's clock, although it had by the clock that woke it: wall clocks are set back, too, and a standby's
/// may have been ahead. Whoever asks has to ask again then, or the timer is lost.
#[derive(Clone, Debug)]
pub struct Fire {
    /// The task.
    pub task: TaskKind,
    /// Its time, by the wall clock.
    pub due: Timestamp,
}

impl Fire {
    /// Whether it times out a workflow task that was given to a worker of the cluster that was active before. The new
    /// one does that at once.
    fn ends_inherited(&self, decision: &Decision<'_>) -> bool {
        let task = &decision.ms.execution_info.workflow_task;
        matches!(self.task, TaskKind::WorkflowTaskTimeout { .. })
            && task
                .as_ref()
                .is_some_and(|t| t.version < decision.version())
    }
}

impl Decide for Fire {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let early = self.due.since(decision.ctx.now);
        let is_early = !early.is_zero() && decision.ms.is_pending(&self.task);
        if is_early && !self.ends_inherited(decision) && !mutant::is(Mutant::TimerEarly) {
            return Err(Refusal::NotDue(early));
        }
        let component = component::of_task(self.task.task_type());
        component.map_or(Ok(()), |component| (component.fire)(decision, &self.task))
    }
}
