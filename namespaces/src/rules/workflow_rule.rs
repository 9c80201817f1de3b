//! Workflow rules: conditions under which activities are paused before their next attempt. They are part of their namespace, and
//! go with it to other clusters.

use proto_messages::{
    attributes::Aliases,
    temporal::api::rules::v1::{WorkflowRule, WorkflowRuleSpec, workflow_rule_spec::Trigger},
    time,
};
use schema_store::visibility::query::{Column, Expr, Query, Value};

use crate::{
    error::Refusal,
    namespace::Namespace,
    rules::change::{Change, Stamp},
};

/// What a rule can ask about, by its name in the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleField {
    /// Of the workflow.
    WorkflowId,
    /// Of the workflow.
    WorkflowType,
    /// Of the workflow.
    ExecutionStatus,
    /// Of the workflow.
    StartTime,
    /// Of the activity.
    ActivityId,
    /// Of the activity.
    ActivityType,
    /// `Scheduled` before an attempt, `Started` when it fails.
    ActivityState,
    /// Of the activity.
    TaskQueue,
    /// The number of the attempt.
    Attempts,
    /// Seconds between the last attempt and this one.
    BackoffInterval,
    /// When a worker took the attempt.
    StartedTime,
}

/// The fields that lists have no column for. Their parser takes each for a custom attribute.
const OWN_FIELDS: [(&str, RuleField); 6] = [
    ("Keyword01", RuleField::ActivityId),
    ("Keyword02", RuleField::ActivityType),
    ("Keyword03", RuleField::ActivityState),
    ("Int01", RuleField::Attempts),
    ("Int02", RuleField::BackoffInterval),
    ("Datetime01", RuleField::StartedTime),
];

impl RuleField {
    fn of(column: Column) -> Option<Self> {
        Some(match column {
            Column::WorkflowId => Self::WorkflowId,
            Column::WorkflowType => Self::WorkflowType,
            Column::ExecutionStatus => Self::ExecutionStatus,
            Column::StartTime => Self::StartTime,
            Column::TaskQueue => Self::TaskQueue,
            Column::Attribute(name, _) => OWN_FIELDS.iter().find(|(own, _)| *own == name)?.1,
            _ => return None,
        })
    }
}

/// When a rule applies: its predicate about the activity, and its query about the workflow.
#[derive(Debug)]
pub struct RuleCondition(Vec<Expr>);

impl RuleCondition {
    /// Reads both in the language of list filters. A rule that could never apply is refused, where Temporal keeps it.
    pub fn parse(spec: &WorkflowRuleSpec) -> Result<Self, Refusal> {
        let predicate = match &spec.trigger {
            Some(Trigger::ActivityStart(start)) if !start.predicate.trim().is_empty() => {
                &start.predicate
            }
            _ => return Err(Refusal::invalid("Workflow Rule has no predicate.")),
        };
        if spec.actions.iter().all(|action| action.variant.is_none()) {
            return Err(Refusal::invalid("Workflow Rule has no action."));
        }
        let alias = |(column, field): (&str, RuleField)| (column.to_owned(), format!("{field:?}"));
        let aliases: Aliases = OWN_FIELDS.into_iter().map(alias).collect();
        let mut all = Vec::new();
        for text in [predicate, &spec.visibility_query] {
            let query = Query::parse(text, &aliases);
            all.extend(query.map_err(|e| Refusal::invalid(e.to_string()))?.filter);
        }
        let mut columns = all.iter().flat_map(Expr::columns);
        if columns.any(|column| RuleField::of(column).is_none()) {
            return Err(Refusal::invalid(
                "invalid query: a workflow rule supports only the workflow fields WorkflowId, WorkflowType, \
                 ExecutionStatus and StartTime",
            ));
        }
        Ok(Self(all))
    }

    /// Whether it holds of an activity with these values.
    pub fn holds(&self, value_of: impl Fn(RuleField) -> Option<Value>) -> bool {
        let value_of = |column| RuleField::of(column).and_then(&value_of);
        self.0.iter().all(|part| part.holds_for(&value_of))
    }
}

/// The namespace with one more rule, of `rules_max` at most. As with Temporal, the rule that expires first makes room for it.
pub fn create_workflow_rule(
    before: &Namespace,
    rule: &WorkflowRule,
    rules_max: usize,
    stamp: Stamp,
) -> Result<Change, Refusal> {
    let spec = rule.spec.clone().unwrap_or_default();
    RuleCondition::parse(&spec)?;
    if before.workflow_rule(&spec.id).is_some() {
        return Err(Refusal::invalid(
            "Workflow Rule with this ID already exists.",
        ));
    }
    let mut rules = before.workflow_rules.clone();
    let expiring = rules.iter().enumerate().filter_map(|(place, rule)| {
        let at = rule.spec.as_ref()?.expiration_time.as_ref()?;
        Some((time::from_proto(at), place))
    });
    if let Some((_, first)) = expiring.min().filter(|_| rules.len() >= rules_max) {
        rules.remove(first);
    }
    if rules.len() >= rules_max {
        return Err(Refusal::invalid(format!(
            "Workflow Rule limit exceeded. Max: {rules_max}"
        )));
    }
    rules.push(WorkflowRule {
        create_time: Some(time::to_proto(stamp.now)),
        ..rule.clone()
    });
    Ok(with_rules(before, rules, stamp))
}

/// The namespace without a rule. What the rule has paused stays so.
pub fn delete_workflow_rule(before: &Namespace, id: &str, stamp: Stamp) -> Result<Change, Refusal> {
    let meant = before.workflow_rule(id).ok_or_else(no_such_workflow_rule)?;
    let others = before.workflow_rules.iter().filter(|rule| *rule != meant);
    Ok(with_rules(before, others.cloned().collect(), stamp))
}

/// Temporal's answer about a rule that is not there.
pub fn no_such_workflow_rule() -> Refusal {
    Refusal::invalid("Workflow Rule with this ID not Found.")
}

fn with_rules(before: &Namespace, workflow_rules: Vec<WorkflowRule>, stamp: Stamp) -> Change {
    let after = Namespace {
        workflow_rules,
        config_version: before.config_version + 1,
        notification_version: stamp.notification_version,
        ..before.clone()
    };
    Change::of(Some(before), after)
}
