//! Workflow rules: create, describe, list, delete. They have to be switched on for the namespace.

use std::sync::Arc;

use cluster_rpc::status;
use namespaces::{Namespace, rules::no_such_workflow_rule};
use prost::Message;
use proto_messages::temporal::api::{
    rules::v1::WorkflowRule,
    workflowservice::v1::{
        CreateWorkflowRuleRequest, CreateWorkflowRuleResponse, DeleteWorkflowRuleRequest,
        DeleteWorkflowRuleResponse, DescribeWorkflowRuleRequest, DescribeWorkflowRuleResponse,
        ListWorkflowRulesRequest, ListWorkflowRulesResponse,
    },
};
use tonic::Status;

use crate::{
    edge::{Call, Serve},
    frontend::Host,
    limits::{self, Limits},
    refusal, validate,
};

/// Bytes of a rule: every host keeps all of them in memory.
const RULE_BYTES_MAX: usize = 16 << 10;

impl Serve for CreateWorkflowRuleRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<CreateWorkflowRuleResponse, Status> {
        let limits = switched_on(host, call, "CreateWorkflowRule")?;
        let Some(id) = self.spec.as_ref().map(|spec| spec.id.clone()) else {
            return Err(status::invalid_argument("Rule Specification is not set."));
        };
        check_id(&id, limits)?;
        let rule = WorkflowRule {
            spec: self.spec,
            created_by_identity: self.identity,
            description: self.description,
            create_time: None,
        };
        if rule.encoded_len() > RULE_BYTES_MAX {
            return Err(status::invalid_argument(format!(
                "Workflow Rule is larger than {RULE_BYTES_MAX} bytes."
            )));
        }
        let (name, most) = (&call.namespace.name, limits.get(&limits::RULES));
        let manager = host.manager_for(&call.headers);
        let changed = manager.create_workflow_rule(name, &rule, most).await;
        let changed = changed.map_err(refusal::of_change)?;
        Ok(CreateWorkflowRuleResponse {
            rule: changed.workflow_rule(&id).cloned(),
            ..Default::default()
        })
    }
}

impl Serve for DescribeWorkflowRuleRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<DescribeWorkflowRuleResponse, Status> {
        check_id(
            &self.rule_id,
            switched_on(host, call, "DescribeWorkflowRule")?,
        )?;
        match stored(host, call)
            .await?
            .workflow_rule(&self.rule_id)
            .cloned()
        {
            None => Err(refusal::of_change(no_such_workflow_rule())),
            rule => Ok(DescribeWorkflowRuleResponse { rule }),
        }
    }
}

impl Serve for ListWorkflowRulesRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<ListWorkflowRulesResponse, Status> {
        switched_on(host, call, "ListWorkflowRules")?;
        Ok(ListWorkflowRulesResponse {
            rules: stored(host, call).await?.workflow_rules.clone(),
            ..Default::default()
        })
    }
}

impl Serve for DeleteWorkflowRuleRequest {
    async fn serve(self, host: &Host, call: &Call) -> Result<DeleteWorkflowRuleResponse, Status> {
        check_id(
            &self.rule_id,
            switched_on(host, call, "DeleteWorkflowRule")?,
        )?;
        let name = &call.namespace.name;
        let manager = host.manager_for(&call.headers);
        let deleted = manager.delete_workflow_rule(name, &self.rule_id).await;
        deleted.map_err(refusal::of_change)?;
        Ok(DeleteWorkflowRuleResponse {})
    }
}

fn switched_on<'a>(host: &'a Host, call: &'a Call, rpc: &str) -> Result<Limits<'a>, Status> {
    let limits = host.limits(call.namespace.name.as_str());
    match limits.is_on(&limits::RULES_API) {
        true => Ok(limits),
        false => Err(status::unimplemented(format!("method {rpc} not supported"))),
    }
}

fn check_id(id: &str, limits: Limits<'_>) -> Result<(), Status> {
    if id.is_empty() {
        return validate::refuse("Workflow Rule ID is not set.");
    }
    validate::length("Workflow Rule Id", id, limits)
}

/// The namespace as the store has it: another host may have changed its rules a moment ago.
async fn stored(host: &Host, call: &Call) -> Result<Arc<Namespace>, Status> {
    let found = host.manager.get_by_id(&call.namespace.id).await;
    found.map_err(refusal::of_change)
}
