//! Changes of a run's options. The priority is the one there is; other options are refused before they come here.

use proto_messages::temporal::api::{
    common::v1::{Link, Priority},
    history::v1::WorkflowExecutionOptionsUpdatedEventAttributes,
    workflow::v1::WorkflowExecutionOptions,
};

use super::attach::{Attach, record_attached, record_updated};
use crate::{
    Refusal, Reply,
    component::{
        activity::{check_priority, snake_case},
        callback,
    },
    decision::Decision,
    request::Decide,
};

/// Takes over the options that the paths name, in the spelling of the API or of its JSON form.
#[derive(Clone, Debug, Default)]
pub struct UpdateWorkflowOptions {
    /// Where they are taken from.
    pub options: WorkflowExecutionOptions,
    /// Which.
    pub paths: Vec<String>,
    /// The identity of the caller.
    pub identity: String,
}

impl Decide for UpdateWorkflowOptions {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let before = decision.ms.start.priority.clone();
        let mut priority = before.clone();
        let given = self.options.priority.clone().unwrap_or_default();
        for path in &self.paths {
            let own = &mut priority;
            match snake_case(path).as_str() {
                "priority" => *own = self.options.priority.clone(),
                "priority.priority_key" => {
                    own.get_or_insert_default().priority_key = given.priority_key;
                }
                "priority.fairness_key" => {
                    own.get_or_insert_default().fairness_key = given.fairness_key.clone();
                }
                "priority.fairness_weight" => {
                    own.get_or_insert_default().fairness_weight = given.fairness_weight;
                }
                // Nothing is there that could be unset.
                "versioning_override" | "time_skipping_config" => {}
                _ => {
                    let text = format!("error parsing UpdateMask: invalid path {path:?}");
                    return Err(Refusal::Invalid(text));
                }
            }
        }
        check_priority(priority.as_ref())?;
        let is_changed = priority.clone().unwrap_or_default() != before.unwrap_or_default();
        decision.reply = Reply::WorkflowOptions {
            options: Box::new(WorkflowExecutionOptions {
                priority: priority.clone(),
                ..Default::default()
            }),
            updated: is_changed.then(|| decision.now()),
        };
        if !is_changed {
            return Ok(());
        }
        decision.ms.check_room(decision.ctx.limits)?;
        // An event without a priority leaves it as it is.
        record_updated(
            decision,
            WorkflowExecutionOptionsUpdatedEventAttributes {
                identity: self.identity,
                priority: Some(priority.unwrap_or_default()),
                ..Default::default()
            },
            Vec::new(),
        )
    }
}

/// Repeats such a change, or an attached start, in a run that takes the place of the one that had it.
pub(crate) fn repeat(
    decision: &mut Decision<'_>,
    a: &WorkflowExecutionOptionsUpdatedEventAttributes,
    links: Vec<Link>,
) -> Result<(), Refusal> {
    let attach = Attach {
        request_id: a.attached_request_id.clone(),
        links,
        callbacks: a.attached_completion_callbacks.clone(),
    };
    record_attached(decision, attach)?;
    callback::repeat_for_updates(decision, &a.workflow_update_options)?;
    let Some(priority) = &a.priority else {
        return Ok(());
    };
    let is_known = |own: &Priority| own == priority;
    if decision.ms.start.priority.as_ref().is_some_and(is_known) {
        return Ok(());
    }
    record_updated(
        decision,
        WorkflowExecutionOptionsUpdatedEventAttributes {
            identity: a.identity.clone(),
            priority: Some(priority.clone()),
            ..Default::default()
        },
        Vec::new(),
    )
}
