//! A request to update the run.

use prost::Message;

use super::{Request, UpdateStage, reapply::callbacks_of};
use crate::{Refusal, Reply, component::callback, decision::Decision, request::Decide};

/// From this attempt on the workflow task is not expected to carry anything.
const ATTEMPTS_MAX: i32 = 3;

/// Asks the worker to accept an update.
impl Decide for Request {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let update_id = self.meta.as_ref().map_or("", |m| &m.update_id).to_owned();
        check(&update_id, &self)?;
        let ms = &decision.ms;
        if ms.update_stage(&update_id) != UpdateStage::Unknown {
            decision.reply = Reply::Duplicate;
            return attach(decision, &self);
        }
        if !ms.has_worker() {
            let text = "this workflow has no worker that can process an update";
            return Err(Refusal::Invalid(text.into()));
        }
        let info = &ms.execution_info;
        if info.pause.is_some() {
            let text = "Workflow is paused. Cannot update the workflow.";
            return Err(Refusal::Precondition(text.into()));
        }
        if info.workflow_task.is_some() && info.workflow_task_attempt >= ATTEMPTS_MAX {
            let text =
                "Unable to perform workflow execution update due to Workflow Task in failed state.";
            return Err(Refusal::WorkflowNotReady(text.into()));
        }
        if info.close_attempted && ms.has_started_workflow_task() {
            let text = "workflow operation can not be applied because workflow is closing";
            return Err(Refusal::Limit {
                exhausted: true,
                text: text.into(),
            });
        }
        check_room(decision, &self)?;
        ms.check_update_callbacks(
            &update_id,
            self.completion_callbacks.len(),
            decision.ctx.limits,
        )?;
        let version = decision.version();
        decision.ms.updates_in_flight.admit(self, version);
        decision.change_in_memory();
        // One that is pending carries it: when it is started, or else the next one when it ends.
        decision.schedule_speculative_workflow_task();
        Ok(())
    }
}

/// Attaches the callbacks of a request whose update the run knows. One that has its outcome is answered at once instead.
fn attach(decision: &mut Decision<'_>, request: &Request) -> Result<(), Refusal> {
    let Some(attached) = callbacks_of(request) else {
        return Ok(());
    };
    let ms = &decision.ms;
    match (
        ms.updates_in_flight.find(&attached.update_id),
        ms.update_stage(&attached.update_id),
    ) {
        (Some(first), _) if first.request.request_id == request.request_id => Ok(()),
        (Some(_), _) => Err(Refusal::Limit {
            exhausted: true,
            text: "workflow update is not yet accepted, please retry".into(),
        }),
        (None, UpdateStage::Completed { .. }) => Ok(()),
        (None, _) => callback::attach_to_update(decision, attached),
    }
}

fn check(update_id: &str, request: &Request) -> Result<(), Refusal> {
    let input = request.input.as_ref();
    let unset = match () {
        () if request.meta.is_none() => "meta",
        () if update_id.is_empty() => "meta.update_id",
        () if input.is_none() => "input",
        () if input.is_some_and(|i| i.name.is_empty()) => "input.name",
        () => return Ok(()),
    };
    let text = format!("invalid *update.Request: {unset} is not set");
    Err(Refusal::Invalid(text))
}

fn check_room(decision: &Decision<'_>, request: &Request) -> Result<(), Refusal> {
    let (ms, limits) = (&decision.ms, decision.ctx.limits);
    let open = ms.updates.values();
    let open = open.filter(|u| u.is_pending() && !ms.refused_update(u));
    let in_flight = open.count() + ms.updates_in_flight.len();
    let limit = limits.updates_in_flight_limit;
    if in_flight >= limit {
        return Err(Refusal::TooManyAtOnce(format!(
            "limit on number of concurrent in-flight updates has been reached ({limit})"
        )));
    }
    let limit = limits.updates_limit;
    if ms.updates.len() + ms.updates_in_flight.len() >= limit {
        let text = format!(
            "The limit on the total number of distinct updates in this workflow has been reached ({limit}). \
             Continue the workflow as new when that is suggested, and give repeated updates the same id."
        );
        return Err(Refusal::Limit {
            exhausted: false,
            text,
        });
    }
    let waiting = ms.updates_in_flight.iter();
    let bytes: usize = waiting.map(|u| u.request.encoded_len()).sum();
    let limit = limits.updates_in_flight_size_limit;
    if bytes + request.encoded_len() >= limit {
        return Err(Refusal::TooManyAtOnce(format!(
            "limit on total payload size of in-flight updates has been reached ({limit} bytes)"
        )));
    }
    Ok(())
}
