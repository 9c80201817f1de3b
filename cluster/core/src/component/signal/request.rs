//! A signal to the run.

use proto_messages::temporal::api::{
    common::v1::{Header, Link, Payloads, WorkflowExecution},
    history::v1::{HistoryEvent, WorkflowExecutionSignaledEventAttributes},
};

use crate::{Refusal, Reply, decision::Decision, event::Attributes, request::Decide};

/// A signal.
#[derive(Clone, Debug, Default)]
pub struct Signal {
    /// Its name.
    pub name: String,
    /// Its input.
    pub input: Option<Payloads>,
    /// Its header.
    pub header: Option<Header>,
    /// The identity of the sender.
    pub identity: String,
    /// Dedup id; empty for none.
    pub request_id: String,
    /// The run that sent it.
    pub external: Option<WorkflowExecution>,
    /// Do not schedule a workflow task for it.
    pub skip_workflow_task: bool,
    /// Links for the event, from the sender.
    pub links: Vec<Link>,
    /// Refuse unless this run is the parent.
    pub only_from_parent: Option<WorkflowExecution>,
}

impl Decide for Signal {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let parent = self.only_from_parent.as_ref();
        if parent.is_some_and(|parent| !decision.ms.start.is_parent(parent)) {
            return Err(Refusal::NotChild);
        }
        if !self.request_id.is_empty() && decision.ms.signal_request_ids.contains(&self.request_id)
        {
            decision.reply = Reply::Duplicate;
            return Ok(());
        }
        if decision.ms.execution_info.signal_count >= decision.ctx.limits.signals_limit {
            let text = "exceeded workflow execution limit for signal events";
            return Err(Refusal::Invalid(text.into()));
        }
        if decision.ms.execution_info.close_attempted && decision.ms.has_started_workflow_task() {
            let text = "workflow operation can not be applied because workflow is closing";
            return Err(Refusal::Limit {
                exhausted: true,
                text: text.into(),
            });
        }
        decision.ms.check_room(decision.ctx.limits)?;
        decision.ms.check_size(decision.ctx.limits)?;
        let skip = self.skip_workflow_task;
        decision.record_event(signaled(decision, self))?;
        if skip {
            Ok(())
        } else {
            decision.schedule_workflow_task()
        }
    }
}

/// The signal of a signal-with-start that finds an open run. Unlike a plain signal, it ends the
/// run's start delay, cron wait or retry backoff.
#[derive(Clone, Debug)]
pub struct SignalWithStart(pub Signal);

impl Decide for SignalWithStart {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        self.0.decide(decision)?;
        if matches!(decision.reply, Reply::Duplicate) {
            return Ok(());
        }
        decision.schedule_workflow_task_despite_delay()
    }
}

/// A signal's event.
pub(crate) fn signaled(decision: &Decision<'_>, signal: Signal) -> HistoryEvent {
    let links = signal.links;
    #[expect(deprecated, reason = "replayed by clusters that still read it")]
    let attributes = WorkflowExecutionSignaledEventAttributes {
        signal_name: signal.name,
        input: signal.input,
        identity: signal.identity,
        header: signal.header,
        skip_generate_workflow_task: signal.skip_workflow_task,
        external_workflow_execution: signal.external,
        request_id: signal.request_id,
    };
    let attributes = Attributes::WorkflowExecutionSignaledEventAttributes(attributes);
    HistoryEvent {
        links,
        ..decision.event(attributes)
    }
}
