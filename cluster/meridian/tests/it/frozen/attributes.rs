//! Format 1 stores search attributes under their names, because release 0.1.0 could not register
//! any. They must become searchable when they are registered.

use serde_json::{Value, json};

use super::{clusters::Clusters, steps};

/// `json/plain`, `"c3"` and `null` in base64.
const JSON_PLAIN: &str = "anNvbi9wbGFpbg==";
const C3: &str = "ImMzIg==";
const NULL: &str = "bnVsbA==";

/// Registers the attributes of the sample's runs, searches for them, and changes them.
///
/// | workflow | `CustomerId` | `Amount` |
/// | --- | --- | --- |
/// | `attributes-closed` | `c1` | 7 |
/// | `attributes-open` | `c1`, without type metadata | text, which is the wrong type |
/// | `attributes-upserted` | `c2` | 9 |
pub(super) async fn register_and_search(clusters: &Clusters) {
    let register = json!({
        "on": "west",
        "call": "AddSearchAttributes",
        "request": { "namespace": "orders", "searchAttributes": {
            "CustomerId": "INDEXED_VALUE_TYPE_KEYWORD",
            "Amount": "INDEXED_VALUE_TYPE_INT",
        }},
    });
    let described = json!({
        "on": "west",
        "call": "DescribeWorkflowExecution",
        "request": { "namespace": "orders", "execution": { "workflowId": "attributes-upserted" } },
        "response": { "workflowExecutionInfo": { "searchAttributes": { "indexedFields": {
            "CustomerId": { "data": C3 },
            "Amount": null,
        }}}},
    });
    let script = [
        vec![register],
        finds("CustomerId = 'c1'", &["closed", "open"]),
        finds("CustomerId = 'c2'", &["upserted"]),
        finds("Amount > 0", &["closed", "upserted"]),
        upsert(
            "attributes-upserted",
            &[("CustomerId", C3), ("Amount", NULL)],
        ),
        finds("CustomerId = 'c3'", &["upserted"]),
        finds("CustomerId = 'c2'", &[]),
        finds("Amount > 0", &["closed"]),
        vec![described],
    ];
    steps::run(clusters, &script.concat()).await;
}

/// Returns steps that wait until the query finds exactly these workflows in both clusters.
fn finds(query: &str, workflows: &[&str]) -> Vec<Value> {
    let row = |id: &&str| json!({ "execution": { "workflowId": format!("attributes-{id}") } });
    let rows: Vec<_> = workflows.iter().map(row).collect();
    let request = json!({ "namespace": "orders", "query": query });
    let reads = [
        ("ListWorkflowExecutions", json!({ "executions": rows })),
        (
            "CountWorkflowExecutions",
            json!({ "count": rows.len().to_string() }),
        ),
    ];
    let mut steps = Vec::new();
    for on in ["west", "east"] {
        for (method, response) in &reads {
            steps.push(
                json!({ "on": on, "read": method, "request": request, "response": response }),
            );
        }
    }
    steps
}

/// Returns steps that wake the workflow and make it upsert these values.
fn upsert(workflow: &str, values: &[(&str, &str)]) -> Vec<Value> {
    let mut fields = json!({});
    for (name, data) in values {
        fields[name] = json!({ "metadata": { "encoding": JSON_PLAIN }, "data": data });
    }
    let signal = json!({
        "on": "west",
        "call": "SignalWorkflowExecution",
        "request": {
            "namespace": "orders",
            "workflowExecution": { "workflowId": workflow },
            "signalName": "upsert",
        },
    });
    let task = json!({
        "on": "west",
        "poll": "PollWorkflowTaskQueue",
        "request": { "namespace": "orders", "taskQueue": { "name": workflow } },
        "reply": "RespondWorkflowTaskCompleted",
        "with": { "commands": [{
            "commandType": "COMMAND_TYPE_UPSERT_WORKFLOW_SEARCH_ATTRIBUTES",
            "upsertWorkflowSearchAttributesCommandAttributes": {
                "searchAttributes": { "indexedFields": fields },
            },
        }]},
    });
    vec![signal, task]
}
