//! Changes of the namespace's record: its settings, search attributes, workflow rules, task queue
//! configuration and Nexus endpoints.

use proto_messages::temporal::api::{
    enums::v1::{IndexedValueType, TaskQueueType},
    namespace::v1::UpdateNamespaceInfo,
    nexus::v1::{
        EndpointSpec, EndpointTarget,
        endpoint_target::{Variant, Worker},
    },
    operatorservice::v1::{
        AddSearchAttributesRequest, CreateNexusEndpointRequest, DeleteNamespaceRequest,
        DeleteNexusEndpointRequest, RemoveSearchAttributesRequest, UpdateNexusEndpointRequest,
    },
    rules::v1::{
        WorkflowRuleAction, WorkflowRuleSpec, workflow_rule_action,
        workflow_rule_spec::{ActivityStartingTrigger, Trigger},
    },
    taskqueue::v1::RateLimit,
    workflowservice::v1::{
        CreateWorkflowRuleRequest, DeleteWorkflowRuleRequest, DeprecateNamespaceRequest,
        RegisterNamespaceRequest, UpdateNamespaceRequest, UpdateTaskQueueConfigRequest,
        update_task_queue_config_request::RateLimitUpdate,
    },
};
use tonic::Status;

use super::{Caller, LONG};
use crate::{
    oracle::{Setting, SettingKind},
    world::NAMESPACE,
};

/// How many keyword attributes all clients add together. A namespace has ten keyword fields.
const KEYWORDS: u64 = 8;

/// Makes the changes of one round. Clients make different numbers of changes, so that the
/// configuration versions on the two sides of a partition differ in either direction.
pub(super) async fn change(caller: &Caller) {
    // The changes are independent, and the oracle has each result.
    let _ = update(caller).await;
    let _ = add_keyword(caller).await;
    let _ = match (caller.round + caller.client as u64) % 4 {
        0 => configure_task_queue(caller).await,
        1 => replace_rule(caller).await,
        2 => add_and_remove_attribute(caller).await,
        _ => change_endpoint(caller).await,
    };
    if caller.round == 0 {
        let _ = register_and_delete(caller).await;
    }
}

/// Adds a data key that only this call writes, and overwrites the shared description.
async fn update(caller: &Caller) -> Result<(), Status> {
    let key = caller.id("key");
    let request = UpdateNamespaceRequest {
        namespace: NAMESPACE.to_owned(),
        update_info: Some(UpdateNamespaceInfo {
            description: key.clone(),
            data: [(key.clone(), Setting::PRESENT.to_owned())].into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let setting = Setting::new(SettingKind::NamespaceData, &key, Setting::PRESENT);
    let response = caller.set(setting, rpc!(api.update_namespace), request);
    response.await.map(drop)
}

/// Adds a keyword attribute in every other round, until this client has used its share.
async fn add_keyword(caller: &Caller) -> Result<(), Status> {
    let share = KEYWORDS / caller.traffic.homes.len() as u64;
    if caller.round.is_multiple_of(2) || caller.round / 2 >= share {
        return Ok(());
    }
    let name = format!("Tag{}x{}", caller.client, caller.round);
    add_attribute(caller, &name, IndexedValueType::Keyword).await
}

async fn add_attribute(caller: &Caller, name: &str, kind: IndexedValueType) -> Result<(), Status> {
    let request = AddSearchAttributesRequest {
        namespace: NAMESPACE.to_owned(),
        search_attributes: [(name.to_owned(), kind.into())].into(),
    };
    let setting = Setting::new(SettingKind::SearchAttribute, name, Setting::PRESENT);
    let response = caller.set(setting, rpc!(operator.add_search_attributes), request);
    response.await.map(drop)
}

async fn add_and_remove_attribute(caller: &Caller) -> Result<(), Status> {
    let name = format!("Count{}x{}", caller.client, caller.round);
    add_attribute(caller, &name, IndexedValueType::Int).await?;
    let setting = Setting::removed(SettingKind::SearchAttribute, &name);
    let request = RemoveSearchAttributesRequest {
        namespace: NAMESPACE.to_owned(),
        search_attributes: vec![name],
    };
    let response = caller.set(setting, rpc!(operator.remove_search_attributes), request);
    response.await.map(drop)
}

/// Sets the rate limit of a task queue that only this call configures.
async fn configure_task_queue(caller: &Caller) -> Result<(), Status> {
    let name = caller.id("limited");
    let request = UpdateTaskQueueConfigRequest {
        namespace: NAMESPACE.to_owned(),
        task_queue: name.clone(),
        task_queue_type: TaskQueueType::Activity.into(),
        update_queue_rate_limit: Some(RateLimitUpdate {
            rate_limit: Some(RateLimit {
                requests_per_second: 5.0,
            }),
            reason: name.clone(),
        }),
        ..Default::default()
    };
    let setting = Setting::new(SettingKind::TaskQueueLimit, &name, Setting::PRESENT);
    let response = caller.set(setting, rpc!(api.update_task_queue_config), request);
    response.await.map(drop)
}

/// Creates a rule that matches no activity, and deletes this client's previous rule.
async fn replace_rule(caller: &Caller) -> Result<(), Status> {
    let id = caller.id("rule");
    let pause = workflow_rule_action::Variant::ActivityPause(Default::default());
    let request = CreateWorkflowRuleRequest {
        namespace: NAMESPACE.to_owned(),
        spec: Some(WorkflowRuleSpec {
            id: id.clone(),
            trigger: Some(Trigger::ActivityStart(ActivityStartingTrigger {
                predicate: "ActivityType = \"unused\"".to_owned(),
            })),
            actions: vec![WorkflowRuleAction {
                variant: Some(pause),
            }],
            ..Default::default()
        }),
        ..Default::default()
    };
    let setting = Setting::new(SettingKind::WorkflowRule, &id, Setting::PRESENT);
    let rpc = rpc!(api.create_workflow_rule);
    caller.set(setting, rpc, request).await?;
    let Some(previous) = caller.round.checked_sub(4) else {
        return Ok(());
    };
    let rule_id = format!("rule-{}-{previous}", caller.client);
    let setting = Setting::removed(SettingKind::WorkflowRule, &rule_id);
    let request = DeleteWorkflowRuleRequest {
        namespace: NAMESPACE.to_owned(),
        rule_id,
    };
    let response = caller.set(setting, rpc!(api.delete_workflow_rule), request);
    response.await.map(drop)
}

/// Creates and updates a Nexus endpoint. The first client also deletes it.
async fn change_endpoint(caller: &Caller) -> Result<(), Status> {
    let name = &caller.id("endpoint");
    let spec = |task_queue: &str| EndpointSpec {
        name: name.clone(),
        description: None,
        target: Some(EndpointTarget {
            variant: Some(Variant::Worker(Worker {
                namespace: NAMESPACE.to_owned(),
                task_queue: task_queue.to_owned(),
            })),
        }),
    };
    let request = CreateNexusEndpointRequest {
        spec: Some(spec("first")),
    };
    let created = caller.call(name, rpc!(operator.create_nexus_endpoint), request);
    let endpoint = created.await?.endpoint.unwrap_or_default();
    let request = UpdateNexusEndpointRequest {
        id: endpoint.id,
        version: endpoint.version,
        spec: Some(spec("second")),
    };
    let updated = caller.call(name, rpc!(operator.update_nexus_endpoint), request);
    let endpoint = updated.await?.endpoint.unwrap_or_default();
    if caller.client > 0 {
        return Ok(());
    }
    let request = DeleteNexusEndpointRequest {
        id: endpoint.id,
        version: endpoint.version,
    };
    let response = caller.call(name, rpc!(operator.delete_nexus_endpoint), request);
    response.await.map(drop)
}

/// Registers, deprecates and deletes a local namespace.
async fn register_and_delete(caller: &Caller) -> Result<(), Status> {
    let name = &caller.id("scratch");
    let request = RegisterNamespaceRequest {
        namespace: name.clone(),
        workflow_execution_retention_period: Some(LONG),
        ..Default::default()
    };
    let rpc = rpc!(api.register_namespace);
    caller.call(name, rpc, request).await?;
    let request = DeprecateNamespaceRequest {
        namespace: name.clone(),
        ..Default::default()
    };
    let rpc = rpc!(api.deprecate_namespace);
    caller.call(name, rpc, request).await?;
    let request = DeleteNamespaceRequest {
        namespace: name.clone(),
        ..Default::default()
    };
    let response = caller.call(name, rpc!(operator.delete_namespace), request);
    response.await.map(drop)
}
