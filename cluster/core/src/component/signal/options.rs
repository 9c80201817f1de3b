//! Changes of a run's options: the priority, time skipping and the versioning override.

use proto_messages::temporal::api::{
    common::v1::{Link, Priority},
    history::v1::WorkflowExecutionOptionsUpdatedEventAttributes,
    workflow::v1::{VersioningOverride, WorkflowExecutionOptions},
};

use super::attach::{Attach, record_attached, record_updated};
use crate::{
    Refusal, Reply,
    component::{
        activity::{check_priority, is_same_priority, requeue_inheriting, snake_case},
        callback,
        versioning::requested_override,
    },
    decision::Decision,
    request::Decide,
};

const OVERRIDE: &str = "versioning_override";

const NOT_IN_PART: &str =
    "error applying update_options: time_skipping_config doesn't support partial update";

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

impl UpdateWorkflowOptions {
    /// Returns the run's override after this request.
    fn versioning_override(
        &self,
        decision: &Decision<'_>,
    ) -> Result<Option<VersioningOverride>, Refusal> {
        let paths: Vec<_> = self.paths.iter().map(|path| snake_case(path)).collect();
        let mut parts: Vec<_> = paths
            .iter()
            .filter_map(|path| path.strip_prefix(OVERRIDE))
            .collect();
        parts.sort_unstable();
        parts.dedup();
        match parts[..] {
            [] => Ok(decision.ms.versioning_override().cloned()),
            // Older clients name the two fields that an override used to have.
            [""] | [".behavior", ".deployment"] => {
                let given = self.options.versioning_override.as_ref();
                requested_override(decision.ms, given, &decision.ctx.limits.deployments)
            }
            _ => Err(Refusal::Invalid(format!(
                "error applying update_options: {OVERRIDE} doesn't support partial updates"
            ))),
        }
    }
}

impl Decide for UpdateWorkflowOptions {
    fn decide(self, decision: &mut Decision<'_>) -> Result<(), Refusal> {
        let before = decision.ms.start.priority.clone();
        let mut priority = before.clone();
        let given = self.options.priority.clone().unwrap_or_default();
        let mut skipping = decision.ms.time_skipping.config().cloned();
        let mut is_skipping_set = false;
        let versioning_override = self.versioning_override(decision)?;
        let is_override_set = versioning_override.as_ref() != decision.ms.versioning_override();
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
                "time_skipping_config" => {
                    let wanted = &self.options.time_skipping_config;
                    // The same fast-forward once more is another one, from now on.
                    let goes_forward = wanted.iter().any(|c| c.fast_forward_config.is_some());
                    is_skipping_set |= goes_forward || *wanted != skipping;
                    skipping = wanted.clone();
                }
                part if part.starts_with("time_skipping_config.") => {
                    return Err(Refusal::Invalid(NOT_IN_PART.into()));
                }
                part if part.split('.').next() == Some(OVERRIDE) => {}
                _ => {
                    let text = format!("error parsing UpdateMask: invalid path {path:?}");
                    return Err(Refusal::Invalid(text));
                }
            }
        }
        check_priority(priority.as_ref())?;
        let old_priority = before.unwrap_or_default();
        let new_priority = priority.clone().unwrap_or_default();
        let is_priority_set = !is_same_priority(Some(&new_priority), Some(&old_priority));
        let is_changed = is_priority_set || is_skipping_set || is_override_set;
        decision.reply = Reply::WorkflowOptions {
            options: Box::new(WorkflowExecutionOptions {
                priority: priority.clone(),
                time_skipping_config: skipping.clone(),
                versioning_override: versioning_override.clone(),
            }),
            updated: is_changed.then(|| decision.now()),
        };
        if !is_changed {
            return Ok(());
        }
        decision.ms.check_room(decision.ctx.limits)?;
        if is_priority_set {
            requeue_inheriting(decision, &old_priority, &new_priority);
        }
        // An event without a priority leaves it as it is.
        record_updated(
            decision,
            WorkflowExecutionOptionsUpdatedEventAttributes {
                identity: self.identity,
                priority: is_priority_set.then_some(new_priority),
                time_skipping_config: skipping,
                time_skipping_config_updated: is_skipping_set,
                unset_versioning_override: is_override_set && versioning_override.is_none(),
                versioning_override: versioning_override.filter(|_| is_override_set),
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
    let is_new = |priority: &Priority| {
        !is_same_priority(decision.ms.start.priority.as_ref(), Some(priority))
    };
    let priority = a.priority.clone().filter(is_new);
    let sets_override = a.versioning_override.is_some() || a.unset_versioning_override;
    if priority.is_none() && !sets_override && !a.time_skipping_config_updated {
        return Ok(());
    }
    record_updated(
        decision,
        WorkflowExecutionOptionsUpdatedEventAttributes {
            identity: a.identity.clone(),
            priority,
            time_skipping_config: a.time_skipping_config.clone(),
            time_skipping_config_updated: a.time_skipping_config_updated,
            versioning_override: a.versioning_override.clone(),
            unset_versioning_override: a.unset_versioning_override,
            ..Default::default()
        },
        Vec::new(),
    )
}
