//! Custom search attributes from their registration to lists, in two clusters.

use std::{collections::BTreeMap, time::Duration};

use proto_messages::{
    attributes::SearchAttributeValue as Value,
    temporal::api::{
        command::v1::{
            Command, ContinueAsNewWorkflowExecutionCommandAttributes as ContinueAsNew,
            StartChildWorkflowExecutionCommandAttributes as StartChild,
            UpsertWorkflowSearchAttributesCommandAttributes as Upsert, command::Attributes,
        },
        common::v1::{SearchAttributes, WorkflowExecution, WorkflowType},
        enums::v1::{
            CommandType, IndexedValueType as Type, ParentClosePolicy, WorkflowTaskFailedCause,
        },
        history::v1::history_event::Attributes as Event,
        operatorservice::v1 as operator,
        workflowservice::v1 as api,
    },
};
use proto_replication::temporal::server::api::adminservice::v1 as admin;
use scenarios_sim::test_env::simulate;
use tonic::{Code, Status};

use crate::cluster::{Cluster, pair, poll_request, start_request, stop, within};

fn of(values: &[(&str, Value)]) -> Option<SearchAttributes> {
    let fields = values
        .iter()
        .map(|(name, value)| ((*name).to_owned(), value.to_payload()));
    Some(SearchAttributes {
        indexed_fields: fields.collect(),
    })
}

fn region(region: &str) -> (&'static str, Value) {
    ("Region", Value::Keyword(region.to_owned()))
}

/// Names and values, in the order of names.
fn shown(attributes: Option<SearchAttributes>) -> String {
    let fields = attributes.unwrap_or_default().indexed_fields;
    let custom = fields.into_iter().filter(|(name, _)| name != "BuildIds");
    let fields: BTreeMap<_, _> = custom.collect();
    let texts = fields.into_iter().map(|(name, payload)| {
        let kind = String::from_utf8_lossy(&payload.metadata["type"]).into_owned();
        format!("{name}:{kind}={}", String::from_utf8_lossy(&payload.data))
    });
    texts.collect::<Vec<_>>().join(" ")
}

async fn add(cluster: &Cluster, name: &str, kind: Type) -> Result<(), Status> {
    let request = operator::AddSearchAttributesRequest {
        namespace: "orders".into(),
        search_attributes: [(name.to_owned(), kind as i32)].into(),
    };
    let added = cluster.operator().add_search_attributes(request).await;
    added.map(drop)
}

async fn custom(cluster: &Cluster) -> BTreeMap<String, i32> {
    let request = operator::ListSearchAttributesRequest {
        namespace: "orders".into(),
    };
    let listed = cluster.operator().list_search_attributes(request).await;
    let listed = listed.unwrap().into_inner();
    assert_eq!(listed.system_attributes["StartTime"], Type::Datetime as i32);
    listed.custom_attributes.into_iter().collect()
}

/// Waits until the filter finds these workflows, which are told with their custom search attributes.
async fn listed(cluster: &Cluster, query: &str, wanted: &[&str]) {
    let mut seen = Vec::new();
    let waits = async {
        while seen != wanted {
            tokio::time::sleep(Duration::from_millis(5)).await;
            let request = api::ListWorkflowExecutionsRequest {
                namespace: "orders".into(),
                query: query.into(),
                ..Default::default()
            };
            let page = cluster.workflows().list_workflow_executions(request).await;
            let runs = page.unwrap().into_inner().executions.into_iter();
            let texts = runs.map(|run| {
                let id = run.execution.unwrap_or_default().workflow_id;
                format!("{id} {}", shown(run.search_attributes))
            });
            seen = texts.collect();
            seen.sort();
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(20), waits).await;
    assert!(waited.is_ok(), "{query}: {seen:?}");
}

async fn next_task(cluster: &Cluster) -> api::PollWorkflowTaskQueueResponse {
    let polled = within(poll_request(), 20_000);
    let polled = cluster.workflows().poll_workflow_task_queue(polled).await;
    polled.unwrap().into_inner()
}

async fn complete(
    cluster: &Cluster,
    task: api::PollWorkflowTaskQueueResponse,
    commands: Vec<(CommandType, Attributes)>,
) -> Result<(), Status> {
    let commands = commands.into_iter().map(|(kind, attributes)| Command {
        command_type: kind as i32,
        attributes: Some(attributes),
        ..Default::default()
    });
    let request = api::RespondWorkflowTaskCompletedRequest {
        namespace: "orders".into(),
        task_token: task.task_token,
        commands: commands.collect(),
        ..Default::default()
    };
    let mut client = cluster.workflows();
    let completed = client.respond_workflow_task_completed(request).await;
    completed.map(drop)
}

#[tokio::test]
async fn attributes_have_names_for_clients_and_fields_for_clusters() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    for (name, kind) in [("Region", Type::Keyword), ("Amount", Type::Int)] {
        for _ in 0..2 {
            add(&west, name, kind).await.unwrap();
        }
    }
    let refused = add(&west, "StartTime", Type::Datetime).await.unwrap_err();
    assert_eq!(
        (refused.code(), refused.message()),
        (
            Code::InvalidArgument,
            "Search attribute StartTime is reserved by system."
        )
    );
    let wanted = [("Amount", Type::Int), ("Region", Type::Keyword)];
    let wanted = wanted.map(|(name, kind)| (name.to_owned(), kind as i32));
    assert_eq!(custom(&west).await, wanted.clone().into());
    east.pull(&west).await;
    assert_eq!(custom(&east).await, wanted.into());

    let start = api::StartWorkflowExecutionRequest {
        search_attributes: of(&[region("eu")]),
        ..start_request("a")
    };
    west.workflows()
        .start_workflow_execution(start)
        .await
        .unwrap();
    let task = next_task(&west).await;
    let events = task.history.clone().unwrap_or_default().events;
    let Some(Event::WorkflowExecutionStartedEventAttributes(started)) = &events[0].attributes
    else {
        panic!("{events:?}")
    };
    assert_eq!(
        shown(started.search_attributes.clone()),
        "Region:Keyword=\"eu\""
    );
    let unknown = Upsert {
        search_attributes: of(&[("Color", Value::Int(7))]),
    };
    let upsert = |upsert| {
        let attributes = Attributes::UpsertWorkflowSearchAttributesCommandAttributes(upsert);
        (CommandType::UpsertWorkflowSearchAttributes, attributes)
    };
    let refused = complete(&west, task, vec![upsert(unknown)]).await;
    assert_eq!(
        refused.unwrap_err().message(),
        "BadSearchAttributes: Namespace orders has no mapping defined for search attribute Color"
    );
    let task = next_task(&west).await;
    let events = task.history.clone().unwrap_or_default().events;
    let failed = events.iter().find_map(|event| match &event.attributes {
        Some(Event::WorkflowTaskFailedEventAttributes(failed)) => Some(failed.cause),
        _ => None,
    });
    assert_eq!(
        failed,
        Some(WorkflowTaskFailedCause::BadSearchAttributes as i32)
    );

    let child = StartChild {
        workflow_id: "child".into(),
        workflow_type: Some(WorkflowType {
            name: "Order".into(),
        }),
        parent_close_policy: ParentClosePolicy::Abandon as i32,
        search_attributes: of(&[region("us")]),
        ..Default::default()
    };
    let child = Attributes::StartChildWorkflowExecutionCommandAttributes(child);
    let amount = Upsert {
        search_attributes: of(&[("Amount", Value::Int(7))]),
    };
    let commands = vec![
        upsert(amount),
        (CommandType::StartChildWorkflowExecution, child),
    ];
    complete(&west, task, commands).await.unwrap();
    let first = "a Amount:Int=7 Region:Keyword=\"eu\"";
    listed(&west, "Amount = 7 AND Region STARTS_WITH 'e'", &[first]).await;
    listed(&west, "Region != 'eu'", &["child Region:Keyword=\"us\""]).await;

    // What clusters exchange has the fields.
    let execution = WorkflowExecution {
        workflow_id: "a".into(),
        ..Default::default()
    };
    let state = admin::DescribeMutableStateRequest {
        namespace: "orders".into(),
        execution: Some(execution.clone()),
        ..Default::default()
    };
    let state = west.admin().describe_mutable_state(state).await.unwrap();
    let state = state.into_inner().cache_mutable_state.unwrap_or_default();
    let fields = state.execution_info.unwrap_or_default().search_attributes;
    let mut fields: Vec<String> = fields.into_keys().collect();
    fields.sort();
    assert_eq!(fields, ["Int01", "Keyword01"]);

    let signal = api::SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: Some(execution.clone()),
        signal_name: "go on".into(),
        ..Default::default()
    };
    west.workflows()
        .signal_workflow_execution(signal)
        .await
        .unwrap();
    loop {
        let task = next_task(&west).await;
        let run = task.workflow_execution.clone().unwrap_or_default();
        if run.workflow_id != "a" {
            complete(&west, task, Vec::new()).await.unwrap();
            continue;
        }
        let next = ContinueAsNew {
            search_attributes: of(&[region("asia")]),
            ..Default::default()
        };
        let next = Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(next);
        let kind = CommandType::ContinueAsNewWorkflowExecution;
        complete(&west, task, vec![(kind, next)]).await.unwrap();
        break;
    }
    listed(&west, "Region = 'asia'", &["a Region:Keyword=\"asia\""]).await;
    listed(&west, "Region = 'eu'", &[first]).await;

    let remove = operator::RemoveSearchAttributesRequest {
        namespace: "orders".into(),
        search_attributes: vec!["Region".into()],
    };
    west.operator()
        .remove_search_attributes(remove)
        .await
        .unwrap();
    listed(&west, "WorkflowId = 'child'", &["child "]).await;
    let described = api::DescribeWorkflowExecutionRequest {
        namespace: "orders".into(),
        execution: Some(execution),
    };
    let described = west
        .workflows()
        .describe_workflow_execution(described)
        .await;
    let info = described.unwrap().into_inner().workflow_execution_info;
    assert_eq!(shown(info.unwrap_or_default().search_attributes), "");
    stop([west, east]).await;
}
