//! The way in for every request, and what happens first when the run's owner changed.

use proto_messages::temporal::api::enums::v1::WorkflowTaskFailedCause;

use super::Request;
use crate::{
    DecisionContext, Durability, MutableState, Refusal, Transition,
    component::{nexus, standalone, workflow_task},
    decision::Decision,
};

impl MutableState {
    /// Decides one request. On `Err` the run is unchanged, except after [`Refusal::Corrupt`], which says that
    /// this copy of it must not be used any more.
    pub fn handle(
        &mut self,
        request: impl Into<Request>,
        ctx: &DecisionContext<'_>,
    ) -> Result<Transition, Refusal> {
        self.assert_invariants("before a request");
        let mark = self.mark();
        let decided = self.answer(request.into(), ctx);
        match &decided {
            Err(Refusal::Corrupt(_)) => {}
            Err(_) => self.assert_unchanged(mark, "a refused request"),
            Ok(transition) => {
                self.assert_invariants("after a request");
                if transition.durability == Durability::None {
                    self.assert_unchanged(mark, "a request that changes nothing");
                }
            }
        }
        decided
    }

    fn answer(
        &mut self,
        request: Request,
        ctx: &DecisionContext<'_>,
    ) -> Result<Transition, Refusal> {
        if !self.is_running() || self.execution_info.zombie {
            return Err(Refusal::Closed(self.execution_info.status));
        }
        if ctx.version < self.last_version() {
            return Err(Refusal::NotReady(
                "the run was written with a higher failover version".into(),
            ));
        }
        if !self.was_taken_over(ctx) && self.execution_info.remote_buffer.is_empty() {
            return decide(Decision::new(self, ctx), request);
        }
        // The workflow task of the old active side is failed first. The request may still be refused, so this is
        // done on a copy; it happens once per run and failover.
        let mut copy = self.clone();
        let mut decision = Decision::new(&mut copy, ctx);
        decision.drop_speculative();
        decision.adopt_remote_buffer()?;
        workflow_task::fail_in_flight(
            &mut decision,
            WorkflowTaskFailedCause::FailoverCloseCommand,
        )?;
        decision.flush_buffered_events();
        decision.ms.execution_info.0.workflow_task = None;
        decision.schedule_workflow_task()?;
        let mut transition = decide(decision, request)?;
        // The request may be one whose effect can be written behind; that failure is not.
        transition.durability = Durability::Durable;
        *self = copy;
        Ok(transition)
    }

    /// Whether a worker still holds a workflow task of an earlier version.
    fn was_taken_over(&self, ctx: &DecisionContext<'_>) -> bool {
        let last = self.last_version();
        self.execution_info
            .workflow_task
            .as_ref()
            .is_some_and(|task| {
                task.started_event_id.get() != 0
                && task.version < ctx.version
                // A run that was local until now stays local until its task ends.
                && last.get() != 0
            })
    }
}

fn decide(mut decision: Decision<'_>, request: Request) -> Result<Transition, Refusal> {
    let attempt = decision.ms.standalone_attempt();
    let operation = nexus::standalone::pending(&decision);
    (request.0)(&mut decision)?;
    standalone::settle(&mut decision, attempt)?;
    nexus::standalone::settle(&mut decision, operation)?;
    workflow_task::limit_buffer(&mut decision)?;
    decision.convert_speculative_if_changed()?;
    decision.skip_time()?;
    Ok(decision.finish())
}
