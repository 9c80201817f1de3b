//! Namespace settings that change on both sides of a partition, and deletion across clusters.

use cluster_server::config::{NodeConfig, RedirectionPolicy};
use proto_messages::{
    attributes::SearchAttributeValue,
    temporal::api::{
        command::v1::{UpsertWorkflowSearchAttributesCommandAttributes, command::Attributes},
        common::v1::SearchAttributes,
        enums::v1::{CommandType, IndexedValueType},
        namespace::v1::{NamespaceConfig, UpdateNamespaceInfo},
        operatorservice::v1 as operator,
        workflowservice::v1 as api,
    },
};
use scenarios_sim::test_env::simulate;

use super::pair::*;
use crate::cluster::{Cluster, pair, register, restart_with_worker, stop, until};

const DAY: i64 = 86_400;

fn keyword(name: &str, value: &str) -> Option<SearchAttributes> {
    let payload = SearchAttributeValue::Keyword(value.into()).to_payload();
    Some(SearchAttributes {
        indexed_fields: [(name.to_owned(), payload)].into(),
    })
}

/// Adds the attribute, starts a workflow with it, and sets the retention.
async fn change_settings(cluster: &Cluster, attribute: &str, value: &str, days: i64) {
    let add = operator::AddSearchAttributesRequest {
        namespace: "orders".into(),
        search_attributes: [(attribute.into(), IndexedValueType::Keyword.into())].into(),
    };
    cluster.operator().add_search_attributes(add).await.unwrap();
    let mut start = starting(value);
    start.search_attributes = keyword(attribute, value);
    cluster.begin(start).await;
    let update = api::UpdateNamespaceRequest {
        namespace: "orders".into(),
        config: Some(NamespaceConfig {
            workflow_execution_retention_ttl: Some(prost_types::Duration {
                seconds: days * DAY,
                nanos: 0,
            }),
            ..Default::default()
        }),
        ..Default::default()
    };
    cluster.workflows().update_namespace(update).await.unwrap();
}

async fn described(cluster: &Cluster) -> Option<api::DescribeNamespaceResponse> {
    let request = api::DescribeNamespaceRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    let response = cluster.workflows().describe_namespace(request).await;
    Some(response.ok()?.into_inner())
}

/// Waits until the query lists exactly these workflows.
async fn lists(cluster: &Cluster, query: &str, expected: &[&str]) {
    until(&format!("{}: {query}", cluster.name), async || {
        let request = api::ListWorkflowExecutionsRequest {
            namespace: "orders".into(),
            query: query.into(),
            ..Default::default()
        };
        let listed = cluster.workflows().list_workflow_executions(request).await;
        listed.is_ok_and(|listed| {
            let rows = listed.into_inner().executions.into_iter();
            rows.map(|row| row.execution.unwrap().workflow_id)
                .collect::<Vec<_>>()
                == expected
        })
    })
    .await;
}

#[tokio::test]
async fn settings_changed_on_both_sides_converge() {
    simulate();
    // Without the worker role, namespace changes arrive only when the test pulls them.
    let no_forwarding = |config: &mut NodeConfig| config.redirection = RedirectionPolicy::Noop;
    let (west, east) = pair(no_forwarding).await;
    for (one, other) in [(&west, &east), (&east, &west)] {
        one.allow(other, true, false).await;
    }
    east.fail_over_to("east").await;
    change_settings(&west, "Customer", "alice", 2).await;
    west.hold(true).await;
    west.hold(false).await;
    change_settings(&east, "Region", "europe", 30).await;
    west.connect(&east).await;
    east.connect(&west).await;

    let version = |cluster: &Cluster| {
        let namespace = cluster.node.registry().by_name(&"orders".into());
        namespace.unwrap().config_version
    };
    until("the settings are equal", async || {
        west.pull(&east).await;
        east.pull(&west).await;
        described(&west).await == described(&east).await && version(&west) == version(&east)
    })
    .await;
    let config = described(&west).await.unwrap().config.unwrap();
    assert_eq!(
        config.workflow_execution_retention_ttl.unwrap().seconds,
        30 * DAY
    );
    // The worker role replicates the runs.
    let west = restart_with_worker(west, no_forwarding).await;
    let east = restart_with_worker(east, no_forwarding).await;
    west.connect(&east).await;
    east.connect(&west).await;
    alike(&west, &east, &["alice", "europe"]).await;
    for cluster in [&west, &east] {
        lists(cluster, "Customer = 'alice'", &["alice"]).await;
        lists(cluster, "Region = 'europe'", &["europe"]).await;
        lists(cluster, "Region = 'alice'", &[]).await;
        let info = cluster.describe("alice").await.workflow_execution_info;
        assert_eq!(
            info.unwrap().search_attributes,
            keyword("Customer", "alice")
        );
    }

    // The run stores Customer in the field that Region has now.
    let upsert = Attributes::UpsertWorkflowSearchAttributesCommandAttributes(
        UpsertWorkflowSearchAttributesCommandAttributes {
            search_attributes: keyword("Region", "asia"),
        },
    );
    east.work(
        "alice",
        command(CommandType::UpsertWorkflowSearchAttributes, upsert),
    )
    .await;
    for cluster in [&west, &east] {
        lists(
            cluster,
            "Customer = 'alice' AND Region = 'asia'",
            &["alice"],
        )
        .await;
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn a_deleted_name_replicates_again_to_a_cluster_that_was_cut_off() {
    simulate();
    let (west, east) = replicating().await;
    west.begin(starting("old")).await;
    alike(&west, &east, &["old"]).await;
    east.allow(&west, false, false).await;
    let delete = operator::DeleteNamespaceRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    west.operator().delete_namespace(delete).await.unwrap();
    register(&west, "orders", &["west", "east"]).await;
    let run = west.begin(starting("new")).await;
    east.connect(&west).await;

    alike(&west, &east, &["new"]).await;
    assert_eq!(described(&east).await, described(&west).await);
    until("the old namespace's run is removed", async || {
        east.runs().await == [run.clone()]
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn requests_cannot_grow_a_namespace_without_bound() {
    simulate();
    let (west, east) = replicating().await;
    let set = async |key: &str, bytes: usize| {
        let request = api::UpdateNamespaceRequest {
            namespace: "orders".into(),
            update_info: Some(UpdateNamespaceInfo {
                data: [(key.into(), "x".repeat(bytes))].into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        west.workflows().update_namespace(request).await.map(drop)
    };
    set("first", 900_000).await.unwrap();
    set("second", 900_000).await.unwrap();
    let refusal = set("third", 900_000).await.unwrap_err();
    assert_eq!(refusal.code(), tonic::Code::InvalidArgument, "{refusal}");
    assert!(refusal.message().contains("the limit is"), "{refusal}");

    set("first", 1).await.unwrap();
    set("third", 900_000).await.unwrap();
    until("the standby has the same settings", async || {
        described(&west).await == described(&east).await
    })
    .await;
    stop([west, east]).await;
}
