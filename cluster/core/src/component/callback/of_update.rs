//! Callbacks that are told the outcome of an update. They come with the event that takes its request, and with later requests for
//! the same update, each of which attaches itself once.

use proto_ids::Timestamp;
use proto_messages::temporal::api::{
    enums::v1::CallbackState,
    history::v1::{
        HistoryEvent, WorkflowExecutionOptionsUpdatedEventAttributes,
        workflow_execution_options_updated_event_attributes::WorkflowUpdateOptionsUpdate,
    },
};

use super::{CallbackInfo, record::item_key};
use crate::{
    Limits, MutableState, Refusal,
    apply::Scope,
    component::{signal, update::UpdateStage},
    decision::Decision,
    event::event_time,
    task::TaskKind,
};

impl MutableState {
    /// Takes note of the callbacks of a request for an update.
    pub(crate) fn add_update_callbacks(
        &mut self,
        event: &HistoryEvent,
        attached: &WorkflowUpdateOptionsUpdate,
        scope: &mut Scope<'_>,
    ) {
        let (update_id, request_id) = (&attached.update_id, &attached.attached_request_id);
        if self.has_update_callbacks(update_id, request_id) {
            return;
        }
        for (n, callback) in attached.attached_completion_callbacks.iter().enumerate() {
            let id = callback_id(update_id, request_id, n);
            scope.touch(item_key(&id));
            self.callbacks.insert(CallbackInfo {
                id,
                request_id: request_id.to_owned(),
                update_id: update_id.to_owned(),
                callback: callback.clone(),
                registered: event_time(event),
                state: CallbackState::Standby,
                ..CallbackInfo::default()
            });
        }
    }

    /// Removes a request's callbacks, which the caller adds again with another event.
    pub(crate) fn remove_update_callbacks(&mut self, update_id: &str, request_id: &str) {
        (self.callbacks.0).retain(|_, c| c.update_id != update_id || c.request_id != request_id);
    }

    /// Lets the callbacks of updates be due that have ended. One that an event admitted counts as refused from the completion of its
    /// workflow task on, until an event of the same batch accepts it.
    pub(crate) fn call_updates_back(&mut self, event: &HistoryEvent, scope: &mut Scope<'_>) {
        let untried = self
            .callbacks
            .values()
            .filter(|c| !c.update_id.is_empty() && c.attempt == 0);
        let changes = |callback: &CallbackInfo| {
            let (state, next_attempt) = match self.update_stage(&callback.update_id) {
                UpdateStage::Admitted | UpdateStage::Accepted => {
                    (CallbackState::Standby, Timestamp::ZERO)
                }
                // Not this event's time: a request that waited in the buffer came before the outcome, and stands after it.
                _ => (CallbackState::Scheduled, callback.registered),
            };
            (state != callback.state).then(|| CallbackInfo {
                state,
                next_attempt,
                ..callback.clone()
            })
        };
        for callback in untried.filter_map(changes).collect::<Vec<_>>() {
            let id = callback.id.clone();
            scope.touch(item_key(&id));
            let invocation = TaskKind::Callback { id, attempt: 0 };
            match callback.state {
                CallbackState::Scheduled => scope.at(event, callback.next_attempt, invocation),
                _ => scope.applied.tasks.retain(|task| task.kind != invocation),
            }
            self.callbacks.insert(callback);
        }
    }

    /// Refuses more callbacks than an update, or its run, may have.
    pub(crate) fn check_update_callbacks(
        &self,
        update_id: &str,
        more: usize,
        limits: &Limits,
    ) -> Result<(), Refusal> {
        self.check_callbacks(more, limits)?;
        let has = self
            .callbacks
            .values()
            .filter(|c| c.update_id == update_id)
            .count();
        let most = limits.update_callbacks_limit;
        if more == 0 || has + more <= most {
            return Ok(());
        }
        Err(Refusal::Precondition(format!(
            "cannot attach more than {most} callbacks to update {update_id:?} ({has} callbacks already attached)"
        )))
    }

    fn has_update_callbacks(&self, update_id: &str, request_id: &str) -> bool {
        !self.callbacks.is_empty()
            && self
                .callbacks
                .contains_key(&callback_id(update_id, request_id, 0))
    }
}

/// It ends in a letter, as no id of the run's own callbacks does; the length keeps the two ids in it apart.
fn callback_id(update_id: &str, request_id: &str, n: usize) -> String {
    format!("{update_id}/{request_id}/{n}/{}u", update_id.len())
}

/// Attaches the callbacks of a request to an update that history tells of.
pub(crate) fn attach_to_update(
    decision: &mut Decision<'_>,
    attached: WorkflowUpdateOptionsUpdate,
) -> Result<(), Refusal> {
    let (ms, limits) = (&decision.ms, decision.ctx.limits);
    if ms.has_update_callbacks(&attached.update_id, &attached.attached_request_id) {
        return Ok(());
    }
    ms.check_room(limits)?;
    let more = attached.attached_completion_callbacks.len();
    ms.check_update_callbacks(&attached.update_id, more, limits)?;
    repeat_for_updates(decision, &[attached])
}

/// The same, for a run that takes the place of the one that had them.
pub(crate) fn repeat_for_updates(
    decision: &mut Decision<'_>,
    attached: &[WorkflowUpdateOptionsUpdate],
) -> Result<(), Refusal> {
    let ms = &decision.ms;
    let is_lacking = |a: &&WorkflowUpdateOptionsUpdate| {
        ms.updates.contains_key(&a.update_id)
            && !ms.has_update_callbacks(&a.update_id, &a.attached_request_id)
    };
    let attributes = WorkflowExecutionOptionsUpdatedEventAttributes {
        workflow_update_options: attached.iter().filter(is_lacking).cloned().collect(),
        ..Default::default()
    };
    match attributes.workflow_update_options.is_empty() {
        true => Ok(()),
        false => signal::record_updated(decision, attributes, Vec::new()),
    }
}
