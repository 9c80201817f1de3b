//! How commands, the audit log and the console describe a protected namespace.

use proto_messages::temporal::api::workflowservice::v1::UpdateNamespaceRequest;

use super::*;
use crate::console::page;

async fn text(cluster: &Cluster, line: &str) -> String {
    printed_as(cluster, &format!("{line} -n orders"))
        .await
        .1
        .concat()
}

#[tokio::test]
async fn a_failing_database_is_not_blamed_on_the_witness() {
    simulate();
    let sites = armed("").await;
    sites.east_database.0.store(true, Ordering::Relaxed);
    let report = expect(&sites.east, 1, "status").await;
    assert!(report["witness"]["error"].is_null(), "{report}");
    assert!(report["problems"].to_string().contains("in the database"));
    sites.witness.kill().await;
    let report = expect(&sites.east, 1, "status").await;
    let error = report["witness"]["error"].to_string();
    assert!(error.contains("cannot use the witness"), "{error}");
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn the_timeline_shows_an_outage_of_the_witness_once() {
    simulate();
    let full = Arc::new(Full::default());
    let (witness, address) =
        start_witness(observed(MemoryStore::new().store(), full.clone())).await;
    let sites = armed_with(witness, &address, "").await;
    for (is_full, event) in [
        (true, "Loss of the witness"),
        (false, "Return of the witness"),
    ] {
        full.0.store(is_full, Ordering::Relaxed);
        tokio::time::sleep(Duration::from_secs(15)).await;
        let html = page(&sites.west, "timeline?namespace=orders").await;
        let in_west = format!("{event}</strong><span class=\"muted\"> · west");
        assert_eq!(html.matches(&in_west).count(), 1, "{html}");
        assert!(html.contains("Evidence: cannot use the witness"));
    }
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn the_ledger_of_a_takeover_is_complete_without_the_old_cluster() {
    simulate();
    let sites = armed("").await;
    sites.west.node.kill().await;
    until("the ledger has the takeover", async || {
        cli(&sites.east, "ledger show").await.1["failovers"][0]["state"] == "waiting"
    })
    .await;
    assert_eq!(
        expect(&sites.east, 0, "ledger show").await["is_complete"],
        true
    );
    assert!(
        text(&sites.east, "ledger show")
            .await
            .contains("west has yet to report")
    );
    stop([sites.east]).await;
}

#[tokio::test]
async fn the_policy_is_shown_in_words() {
    simulate();
    let sites = armed("--without-standby wait").await;
    let shown = text(&sites.west, "auto status").await;
    assert!(
        shown.contains("on, waits for the standby, at most every 5 min"),
        "{shown}"
    );
    let report = expect(&sites.west, 0, "auto status").await;
    assert_eq!(report["namespaces"][0]["policy"], "on,wait,interval=300");
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn the_audit_page_explains_each_change_of_protection() {
    simulate();
    let sites = armed("").await;
    let html = page(&sites.west, "audit").await;
    for part in [
        "Durability set to synchronous.",
        "is enforced: east has caught up",
        "is guaranteed: a comparison found every write in east",
        "Automatic failover turned on.",
        "the witness had no register",
    ] {
        assert!(html.contains(part), "{part}: {html}");
    }
    assert!(!html.contains("interval=300") && !html.contains("Its settings changed"));
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn a_switchover_counts_a_warning_as_a_warning() {
    simulate();
    let sites = armed("").await;
    // Only west has a worker.
    sites.west.first_task("a").await;
    let shown = text(&sites.west, "namespace switchover --to east").await;
    assert!(shown.contains("0 failed; 1 warning: workers"), "{shown}");
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn a_switchover_returns_with_the_protection_or_reports_that_it_is_missing() {
    simulate();
    let sites = armed("").await;
    let report = expect(&sites.west, 0, "namespace switchover --to east").await;
    assert_eq!(report["protection"]["current"], "automatic");
    sites.witness.kill().await;
    let shown = text(&sites.east, "namespace switchover --to west").await;
    for part in ["DONE", "NOT PROTECTED", "cannot use the witness"] {
        assert!(shown.contains(part), "{shown}");
    }
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn a_lost_standby_can_be_removed_and_is_then_reported_as_missing() {
    simulate();
    let sites = armed("").await;
    let remove = "namespace update --clusters west";
    assert!(
        refusal(&sites.west, remove)
            .await
            .contains("cannot remove east")
    );
    stop([sites.east]).await;
    until("west is alone", async || {
        state(&sites.west).await == "alone"
    })
    .await;
    let shown = text(&sites.west, remove).await;
    assert!(!shown.contains("to east"), "{shown}");
    assert!(
        refusal(&sites.west, "status")
            .await
            .contains("no synchronous standby")
    );
    stop([sites.west]).await;
}

#[tokio::test]
async fn an_open_operation_is_superseded_by_a_later_move() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let mut request = UpdateNamespaceRequest {
        namespace: "orders".into(),
        ..Default::default()
    };
    request
        .replication_config
        .get_or_insert_default()
        .active_cluster_name = "east".into();
    stop([east]).await;
    west.workflows().update_namespace(request).await.unwrap();
    let open = &expect(&west, 0, "failover list").await[0];
    assert_eq!(open["outcome"], "open");
    let show = format!("failover show {}", open["id"].as_str().unwrap());
    assert!(!text(&west, &show).await.contains("superseded"));

    expect(&west, 0, "namespace failover --to west").await;
    for line in ["failover list", &show] {
        let shown = text(&west, line).await;
        assert!(shown.contains("superseded"), "{shown}");
    }
    assert_eq!(expect(&west, 0, &show).await["outcome"], "open");
    stop([west]).await;
}
