//! What clusters tell each other of a namespace, and what follows it.

use cluster_rpc::{ChannelOptions, Channels, Security};
use proto_messages::{
    attributes::SearchAttributeValue,
    temporal::api::{
        common::v1::SearchAttributes,
        enums::v1::{IndexedValueType, ReplicationState},
        operatorservice::v1 as operator,
        workflowservice::v1 as api,
    },
};
use proto_replication::temporal::server::api::{
    adminservice::v1::{GetNamespaceReplicationMessagesRequest, GetReplicationMessagesRequest},
    replication::v1::replication_task::Attributes,
};
use replication::namespaces::{Refreshed, Refresher};
use replication_peer::remotes::Remotes;
use scenarios_sim::test_env::{env, simulate};
use tonic::Code;

use super::pair::*;
use crate::cluster::{Cluster, pair, register, settings, stop, until};

async fn listed(cluster: &Cluster, query: &str) -> usize {
    let request = api::ListWorkflowExecutionsRequest {
        namespace: "orders".into(),
        query: query.into(),
        ..Default::default()
    };
    let found = cluster.workflows().list_workflow_executions(request).await;
    found.map_or(0, |found| found.into_inner().executions.len())
}

#[tokio::test]
async fn both_sides_describe_a_namespace_alike_and_the_passive_one_cannot_delete_it() {
    simulate();
    let (west, east) = replicating().await;
    let described = async |cluster: &Cluster| {
        let request = api::DescribeNamespaceRequest {
            namespace: "orders".into(),
            ..Default::default()
        };
        let found = cluster.workflows().describe_namespace(request).await;
        let found = found.unwrap().into_inner();
        let state = found.replication_config.unwrap().state();
        (
            found.namespace_info.unwrap().id,
            found.failover_version,
            state,
        )
    };
    let id = described(&west).await.0;
    for (version, active, passive) in [(1, &west, &east), (2, &east, &west)] {
        for cluster in [active, passive] {
            let wanted = (id.clone(), version, ReplicationState::Normal);
            assert_eq!(described(cluster).await, wanted);
        }
        let delete = operator::DeleteNamespaceRequest {
            namespace: "orders".into(),
            ..Default::default()
        };
        let refused = passive
            .operator()
            .delete_namespace(delete)
            .await
            .unwrap_err();
        assert!(
            refused.message().contains("passive in current cluster"),
            "{refused}"
        );
        fail_over(active, passive, &[]).await;
    }
    stop([west, east]).await;
}

#[tokio::test]
async fn with_replication_disabled_namespaces_go_over_and_runs_wait() {
    simulate();
    let (west, east) = connected().await;
    west.allow(&east, true, false).await;
    east.allow(&west, true, false).await;
    register(&west, "orders", &["west", "east"]).await;
    west.begin(starting("a")).await;
    register(&west, "later", &["west", "east"]).await;
    let is_known = async || east.node.registry().by_name(&"later".into()).is_some();
    until("what was registered after the start arrives", is_known).await;
    assert!(east.runs().await.is_empty());
    west.connect(&east).await;
    east.connect(&west).await;
    alike(&west, &east, &["a"]).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_cluster_that_is_added_is_partial_until_it_has_been_filled() {
    simulate();
    let (west, east) = connected().await;
    west.allow(&east, true, false).await;
    register(&west, "orders", &["west"]).await;
    west.begin(starting("before")).await;
    west.add_east().await;
    east.hears_of(&west).await;
    let is_partial = || {
        east.node
            .registry()
            .by_name(&"orders".into())
            .unwrap()
            .is_partial()
    };
    assert!(is_partial());
    west.connect(&east).await;
    until("east is told that it has everything", async || {
        !is_partial()
    })
    .await;
    assert_eq!(east.runs().await, west.runs().await);
    stop([west, east]).await;
}

#[tokio::test]
async fn runs_of_a_local_namespace_are_found_and_go_on_in_a_cluster_that_it_gets_later() {
    simulate();
    let (west, east) = connected().await;
    register(&west, "orders", &[]).await;
    let add = operator::AddSearchAttributesRequest {
        namespace: "orders".into(),
        search_attributes: [("Region".into(), IndexedValueType::Keyword.into())].into(),
    };
    west.operator().add_search_attributes(add).await.unwrap();
    let north = SearchAttributeValue::Keyword("north".into()).to_payload();
    let mut request = starting("reset");
    request.search_attributes = Some(SearchAttributes {
        indexed_fields: [("Region".to_owned(), north)].into(),
    });
    let base = west.begin(request).await;
    west.work("reset", completing()).await;
    west.reset("reset").await;
    west.begin(starting("closed")).await;
    west.work("closed", completing()).await;

    west.promote().await;
    west.add_east().await;
    for cluster in [&west, &east] {
        until("all are listed", async || {
            listed(cluster, "Region = 'north'").await == 2
                && listed(cluster, "ExecutionStatus = 'Completed'").await == 2
        })
        .await;
    }
    assert_eq!(
        east.events("reset", &base).await,
        west.events("reset", &base).await
    );
    fail_over(&west, &east, &["reset", "closed"]).await;
    east.work("reset", completing()).await;
    alike(&west, &east, &["reset"]).await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_namespace_is_fetched_from_a_cluster_that_shares_it() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    register(&west, "shared", &["west", "east"]).await;
    register(&west, "own", &["west"]).await;
    register(&west, "local", &[]).await;
    west.fail_over_to("east").await;
    let options = ChannelOptions::between_clusters();
    let channels = Channels::new(env().network, Security::Plain, options);
    let remotes = Remotes::new(east.node.clusters().clone(), channels);
    let refresher = Refresher::new(remotes, east.node.manager().clone());
    let known = |cluster: &Cluster, name: &str| cluster.node.registry().by_name(&name.into());
    for (name, refreshed, version) in [
        ("shared", Refreshed::Known, Some(1)),
        ("orders", Refreshed::Known, Some(2)),
        ("own", Refreshed::NotOurs, None),
        ("local", Refreshed::NotOurs, None),
    ] {
        let id = known(&west, name).unwrap().id.clone();
        assert_eq!(
            refresher.refresh(&"west".into(), &id).await.unwrap(),
            refreshed,
            "{name}"
        );
        assert_eq!(
            known(&east, name).map(|n| n.failover_version.get()),
            version,
            "{name}"
        );
    }
    let id = known(&west, "shared").unwrap().id.clone();
    let delay = std::time::Duration::from_secs(3_600);
    west.node.manager().delete(&id, delay).await.unwrap();
    let deleted = refresher.refresh(&"west".into(), &id).await;
    assert_eq!(deleted.unwrap(), Refreshed::NotOurs);
    register(&west, "twice", &["west", "east"]).await;
    register(&east, "twice", &[]).await;
    let id = known(&west, "twice").unwrap().id.clone();
    let refused = refresher.refresh(&"west".into(), &id).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument, "{refused}");
    stop([west, east]).await;
}

/// What a cluster that tells no id of its store, as a Temporal Server, is told of task queues: their names and types.
async fn queues_told(cluster: &Cluster) -> Vec<(String, Vec<i32>)> {
    let request = GetNamespaceReplicationMessagesRequest {
        last_retrieved_message_id: 0,
        last_processed_message_id: -1,
        cluster_name: "east".into(),
    };
    let answer = cluster
        .admin()
        .get_namespace_replication_messages(request)
        .await;
    let tasks = answer
        .unwrap()
        .into_inner()
        .messages
        .unwrap()
        .replication_tasks;
    let told = tasks.into_iter().filter_map(|task| match task.attributes? {
        Attributes::TaskQueueUserDataAttributes(told) => {
            let data = told.user_data?;
            assert!(data.clock?.wall_clock > 0);
            assert!(
                data.per_type
                    .values()
                    .all(|of_type| of_type.config.is_some())
            );
            let mut kinds: Vec<_> = data.per_type.into_keys().collect();
            kinds.sort_unstable();
            Some((told.task_queue_name, kinds))
        }
        _ => None,
    });
    told.collect()
}

#[tokio::test]
async fn the_active_cluster_tells_a_temporal_server_of_task_queues_where_that_is_on() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let q = |kinds: &[i32]| ("q".to_owned(), kinds.to_vec());
    for (is_on, told) in [("true", vec![q(&[2, 3])]), ("false", vec![])] {
        let values = [("frontend.sendTaskQueueConfigToTemporal", is_on)];
        let dynamic = settings(folder.path(), &values);
        let (west, east) = pair(|config| config.dynamic = dynamic.clone()).await;
        for task_queue_type in [2, 3] {
            let request = api::UpdateTaskQueueConfigRequest {
                namespace: "orders".into(),
                task_queue: "q".into(),
                task_queue_type,
                set_fairness_weight_overrides: [("big".to_owned(), 5.0)].into(),
                ..Default::default()
            };
            west.workflows()
                .update_task_queue_config(request)
                .await
                .unwrap();
        }
        west.fail_over_to("east").await;
        assert_eq!(queues_told(&west).await, told);
        stop([west, east]).await;
    }
}

#[tokio::test]
async fn a_cluster_that_polls_for_tasks_is_told_to_use_streams() {
    simulate();
    let (west, east) = pair(|_| ()).await;
    let request = GetReplicationMessagesRequest::default();
    let refused = west
        .admin()
        .get_replication_messages(request)
        .await
        .unwrap_err();
    assert_eq!(refused.code(), Code::Unimplemented);
    assert!(
        refused
            .message()
            .contains("history.enableReplicationStream"),
        "{refused}"
    );
    stop([west, east]).await;
}
