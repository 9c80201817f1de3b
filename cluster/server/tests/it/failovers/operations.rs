//! Stored operations and their guards.

use cluster_rpc::origin::ANNOUNCED_VERSION_HEADER;
use proto_messages::temporal::api::workflowservice::v1::UpdateNamespaceRequest;
use proto_replication::meridian::replication::v1::SwitchoverRequest;
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use scenarios_sim::test_env::simulate;

use super::*;
use crate::{
    cluster::{pair, stop},
    http::json_of,
};

fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array()
        .unwrap()
        .iter()
        .map(|item| item[field].as_str().unwrap())
        .collect()
}

async fn active(cluster: &Cluster) -> Value {
    expect(cluster, 0, "namespace describe").await["active_cluster"].take()
}

#[tokio::test]
async fn a_key_starts_one_operation_and_both_clusters_keep_its_record() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let line = "namespace switchover --to east --max-pause 25s --idempotency-key k --reason CHG-1";
    let (first, second) = tokio::join!(expect(&east, 0, line), expect(&east, 0, line));
    assert_eq!(first["operation_id"], second["operation_id"]);
    let show = format!("failover show {}", first["operation_id"].as_str().unwrap());
    let record = expect(&east, 0, &show).await;
    assert_eq!(
        ["kind", "actor", "reason", "outcome"].map(|f| &record[f]),
        ["switchover", "ann", "CHG-1", "done"]
    );
    assert_eq!(record["preflight"]["verdict"], "go");
    assert!(
        column(&record["steps"], "step").ends_with(&["hold", "drain", "flip", "announce", "done"])
    );
    until("west has the copy", async || cli(&west, line).await.0 == 0).await;
    assert_eq!(
        expect(&west, 0, "failover list").await,
        Value::Array(vec![record])
    );

    east.fail_over_to("west").await;
    expect(&east, 0, line).await;
    expect(&east, 1, "namespace failover --to east --idempotency-key k").await;
    expect(
        &east,
        1,
        "namespace failover --to east --expect-active north",
    )
    .await;
    assert_eq!(active(&east).await, "west");
    let records = expect(&east, 0, "failover list").await;
    assert_eq!(
        column(&records, "kind"),
        ["forced", "namespace_update", "switchover"]
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn only_a_forced_failover_invalidates_worker_caches() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let rewind_version = async |cluster: &Cluster| {
        let namespace = cluster.node.manager().get(&"orders".into()).await;
        namespace.unwrap().rewind_version.get()
    };
    expect(&west, 0, "namespace switchover --to east --max-pause 25s").await;
    assert_eq!(
        [rewind_version(&west).await, rewind_version(&east).await],
        [0, 0]
    );
    let forced = expect(&west, 0, "namespace failover --to west").await;
    assert_eq!(forced["failover_version"], rewind_version(&west).await);
    stop([west, east]).await;
}

#[tokio::test]
async fn the_switchover_of_an_older_client_is_recorded() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let mut request = SwitchoverRequest {
        namespace: "orders".into(),
        to_cluster: "east".into(),
        ..Default::default()
    };
    request.max_pause.get_or_insert_default().seconds = 25;
    ReplicationExtensionServiceClient::new(west.channel.clone())
        .switchover(request)
        .await
        .unwrap();
    until("the record is final", async || {
        column(&expect(&west, 0, "failover list").await, "outcome") == ["done"]
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn accepting_no_loss_drains_a_reachable_cluster() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    expect(&east, 0, "namespace failover --to east --accept-loss 0").await;
    assert_eq!(active(&west).await, "east");
    let records = expect(&east, 0, "failover list").await;
    assert!(
        column(&records[0]["steps"], "step").contains(&"drain"),
        "{records:#}"
    );
    let (_, audit) = printed(&east, "audit list --what UpdateNamespace --here").await;
    let entry = format!("forced failover {}", records[0]["id"].as_str().unwrap());
    assert!(audit.concat().contains(&entry), "{audit:?}");
    stop([west, east]).await;
}

#[tokio::test]
async fn without_streams_accepting_no_loss_relies_on_the_comparison_only_if_asked() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let line = "namespace failover --to east --accept-loss 0";
    let unknown = format!("{line} --accept-unknown");
    expect(&east, 1, line).await;
    start_workflow(&west, "orders", "unsent").await;
    expect(&east, 1, &unknown).await;
    assert_eq!(active(&east).await, "west");

    delete_workflow(&west, "unsent").await;
    let report = expect(&east, 0, &unknown).await;
    assert_eq!(active(&east).await, "east");
    let ledger = cli(&east, "ledger show").await.1;
    assert_eq!(
        ledger["failovers"][0]["operation_id"],
        report["operation_id"]
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn the_ledger_names_a_format_level_that_is_too_low() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let limit = settings(folder.path(), &[("system.maxFormatLevel", "3")]);
    let (west, east) = pair(|config| config.dynamic.clone_from(&limit)).await;
    expect(&east, 0, "namespace failover --to east").await;
    let (code, output) = printed(&east, "ledger show -n orders").await;
    assert_eq!(code, 3);
    assert!(
        output.concat().contains("east is at format level 3"),
        "{output:?}"
    );
    stop([west, east]).await;
}

#[tokio::test]
async fn the_ledger_warning_quotes_the_namespace() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    register(&west, "a;b", &["west", "east"]).await;
    east.pull(&west).await;
    assert_eq!(
        printed(&east, "namespace failover --to east -n a;b")
            .await
            .0,
        0
    );
    until("the status has a quoted command", async || {
        let (_, status) = printed(&east, "replication status --streams-only").await;
        status.concat().contains("ledger show -n 'a;b'")
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_disabled_connection_does_not_block_a_forced_failover_over_http() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let mut entry = (*east.node.clusters().get(&"west".into()).unwrap()).clone();
    (entry.connection_enabled, entry.replication_enabled) = (false, false);
    east.node.clusters().upsert(entry).await.unwrap();
    let path = "/api/v1/namespaces/orders/failovers";
    let post = async |body: &str| json_of(&east, &format!("POST {path}"), body).await;
    assert_eq!(post(r#"{"targetCluster": "east"}"#).await.0, 400);
    let forced = r#"{"targetCluster": "east", "kind": "OPERATION_KIND_FORCED"}"#;
    assert_eq!(
        json_of(&east, &format!("POST {path}?dryRun=true"), forced)
            .await
            .0,
        400
    );
    let (_, started) = post(forced).await;
    let get = format!(
        "GET {path}/{}",
        started["operation"]["id"].as_str().unwrap()
    );
    until("the operation is done", async || {
        json_of(&east, &get, "").await.1["operation"]["outcome"] == "OUTCOME_DONE"
    })
    .await;
    assert_eq!(active(&east).await, "east");
    stop([west, east]).await;
}

#[tokio::test]
async fn a_late_announcement_does_not_undo_a_later_failover() {
    simulate();
    let (west, east) = pair(|_| {}).await;
    let announce = async || {
        let mut request = tonic::Request::new(UpdateNamespaceRequest::default());
        request
            .metadata_mut()
            .insert(ANNOUNCED_VERSION_HEADER, 2.into());
        request.get_mut().namespace = "orders".into();
        request
            .get_mut()
            .replication_config
            .get_or_insert_default()
            .active_cluster_name = "east".into();
        east.workflows().update_namespace(request).await.unwrap();
        active(&east).await
    };
    assert_eq!(announce().await, "east");
    east.fail_over_to("west").await;
    assert_eq!(announce().await, "west");
    stop([west, east]).await;
}

/// An automatic recovery gives a cluster a new id, which its peers' directories do not learn.
#[tokio::test]
async fn an_outdated_id_in_the_directory_affects_neither_the_loss_window_nor_the_ledger() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let directory = east.node.clusters();
    let mut listed = namespaces::ClusterInfo::clone(&directory.get(&"west".into()).unwrap());
    listed.cluster_id = "before-the-recovery".into();
    directory.upsert(listed).await.unwrap();
    expect(
        &east,
        0,
        "namespace failover --to east --accept-loss-window 1h",
    )
    .await;
    until("the ledger is complete", async || {
        cli(&east, "ledger show").await.1["failovers"][0]["state"] == "complete"
    })
    .await;
    stop([west, east]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_of_settings_during_the_pause_does_not_roll_a_switchover_back() {
    let (west, east, _folders) = replicating_pair(&[]).await;
    let (manager, name) = (west.node.manager(), "orders".into());
    let change = async {
        while !manager.get(&name).await.unwrap().pause.is_on() {
            tokio::task::yield_now().await;
        }
        let wanted = namespaces::rules::Update {
            description: "changed".into(),
            ..Default::default()
        };
        manager.update(&name, wanted).await.unwrap();
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = change => {}
        _ = expect(&west, 0, "namespace switchover --to east --max-pause 20s") => {}
    }
    stop([west, east]).await;
}
