//! Applying the events of signals and attached starts.

use proto_ids::EventId;
use proto_messages::temporal::api::history::v1::{
    HistoryEvent, WorkflowExecutionOptionsUpdatedEventAttributes,
    WorkflowExecutionSignaledEventAttributes,
};

use super::{attach::attached_key, record::KIND};
use crate::{
    MutableState,
    apply::{Placing, Scope},
    component::activity::is_same_priority,
    event::Attributes,
    item::ItemKey,
    transition::Corrupt,
};

pub(super) fn apply(
    ms: &mut MutableState,
    event: &HistoryEvent,
    attributes: &Attributes,
    scope: &mut Scope<'_>,
) -> Result<(), Corrupt> {
    use Attributes as A;
    match attributes {
        A::WorkflowExecutionSignaledEventAttributes(a) => {
            ms.signaled(a, scope);
            ms.schedule_signaled(event, a, scope);
        }
        A::WorkflowExecutionOptionsUpdatedEventAttributes(a) => ms.options_updated(event, a, scope),
        _ => {}
    }
    Ok(())
}

pub(super) fn place(ms: &mut MutableState, event: &mut HistoryEvent, placing: &mut Placing<'_>) {
    let Some(Attributes::WorkflowExecutionOptionsUpdatedEventAttributes(a)) = &event.attributes
    else {
        return;
    };
    ms.apply_override(event, a, &mut placing.applied.tasks);
    let id = attached_key(&a.attached_request_id);
    if let Some(known) = ms.signal_request_ids.0.get_mut(&id) {
        *known = EventId::new(event.event_id);
        placing.applied.delta.items.insert(ItemKey::text(KIND, id));
    }
}

impl MutableState {
    fn signaled(&mut self, a: &WorkflowExecutionSignaledEventAttributes, scope: &mut Scope<'_>) {
        self.execution_info.0.signal_count += 1;
        if !a.request_id.is_empty() {
            self.remember_request(a.request_id.clone(), EventId::default(), scope);
        }
    }

    fn options_updated(
        &mut self,
        event: &HistoryEvent,
        a: &WorkflowExecutionOptionsUpdatedEventAttributes,
        scope: &mut Scope<'_>,
    ) {
        if !a.attached_request_id.is_empty() {
            let id = attached_key(&a.attached_request_id);
            self.remember_request(id, EventId::new(event.event_id), scope);
        }
        self.add_callbacks(
            event,
            &a.attached_request_id,
            &a.attached_completion_callbacks,
            scope,
        );
        for to in &a.workflow_update_options {
            self.add_update_callbacks(event, to, scope);
            self.call_updates_back(event, scope);
        }
        self.apply_override(event, a, &mut scope.applied.tasks);
        if a.time_skipping_config_updated {
            self.configure_clock(event, a.time_skipping_config.as_ref(), scope);
        }
        if a.priority.is_some()
            && !is_same_priority(a.priority.as_ref(), self.start.priority.as_ref())
        {
            self.start.0.priority = a.priority.clone();
            scope.applied.delta.start = true;
            // It goes to its queue once more. The worker that is offered the other copy later is refused.
            self.add_workflow_task(event, scope);
        }
    }

    pub(super) fn remember_request(&mut self, id: String, event: EventId, scope: &mut Scope<'_>) {
        self.signal_request_ids.0.insert(id.clone(), event);
        scope.touch(ItemKey::text(KIND, id));
    }
}
