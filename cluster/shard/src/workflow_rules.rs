//! The workflow rules of a namespace as the core takes them.

use std::sync::Arc;

use cluster_core::{
    MutableState,
    component::activity::{ActivityInfo, Condition, Pause, Rule},
};
use namespaces::{
    Namespace,
    rules::{RuleCondition, RuleField},
};
use proto_messages::{temporal::api::rules::v1::WorkflowRule, time};
use schema_store::visibility::query::Value;

/// The rules. One that cannot be read came from a cluster that knows more, and is left out.
pub(crate) fn of(namespace: &Namespace) -> Vec<Rule> {
    let read = |rule: &WorkflowRule| {
        let spec = rule.spec.as_ref()?;
        let condition = RuleCondition::parse(spec).inspect_err(|error| {
            tracing::warn!(namespace = %namespace.name, rule = spec.id, %error, "ignoring a workflow rule that cannot be evaluated");
        });
        Some(Rule {
            condition: Arc::new(Parsed(condition.ok()?)),
            pause: Pause {
                rule_id: spec.id.clone(),
                identity: rule.created_by_identity.clone(),
                reason: rule.description.clone(),
                ..Pause::default()
            },
            expires: spec.expiration_time.as_ref().map(time::from_proto),
        })
    };
    namespace.workflow_rules.iter().filter_map(read).collect()
}

#[derive(Debug)]
struct Parsed(RuleCondition);

impl Condition for Parsed {
    fn holds(&self, run: &MutableState, activity: &ActivityInfo) -> bool {
        self.0.holds(|field| value(field, run, activity))
    }
}

fn value(field: RuleField, run: &MutableState, activity: &ActivityInfo) -> Option<Value> {
    let text = |text: &str| Value::Text(text.to_owned());
    Some(match field {
        RuleField::WorkflowId => text(run.key.workflow_id.as_str()),
        RuleField::WorkflowType => text(&run.start.workflow_type.name),
        RuleField::ExecutionStatus => Value::Int(run.execution_info.status as i64),
        RuleField::StartTime => Value::Int(run.start.start_time.nanos()),
        RuleField::ActivityId => text(&activity.activity_id),
        RuleField::ActivityType => text(&activity.activity_type.name),
        RuleField::ActivityState if activity.is_started() => text("Started"),
        RuleField::ActivityState => text("Scheduled"),
        RuleField::TaskQueue => text(&activity.task_queue),
        RuleField::Attempts => Value::Int(activity.attempt.into()),
        RuleField::BackoffInterval if activity.attempt < 2 => return None,
        RuleField::BackoffInterval => {
            let (ended, next) = (
                activity.last_attempt_complete_time,
                activity.attempt_scheduled_time,
            );
            Value::Int(next.since(ended).as_secs().cast_signed())
        }
        RuleField::StartedTime => Value::Int(activity.started_time.nanos()),
    })
}
