//! `meridian status`, in each mode and during outages.

use cluster_runtime::{Clock, SharedClock};
use tokio::time::Instant;

use super::*;

/// Returns the report, which must take under 2 s of simulated time.
async fn status(cluster: &Cluster) -> Value {
    let began = Instant::now();
    let (code, report) = cli(cluster, "status").await;
    assert!(began.elapsed() < Duration::from_secs(2));
    assert_eq!(code == 0, report["is_protected"] == true, "{report}");
    report
}

async fn protected() -> Sites {
    let sites = armed("").await;
    until_protected(&sites, "automatic").await;
    sites
}

async fn until_protected(sites: &Sites, level: &str) {
    for cluster in [&sites.west, &sites.east] {
        until(level, async || {
            let report = status(cluster).await;
            report["is_protected"] == true && levels(&report) == [level, level]
        })
        .await;
    }
}

fn levels(report: &Value) -> [&str; 2] {
    ["configured", "current"].map(|field| report["namespaces"][0][field].as_str().unwrap())
}

#[tokio::test]
async fn each_mode_is_protected_at_both_clusters() {
    simulate();
    let sites = protected().await;
    let report = status(&sites.east).await;
    let west = &report["clusters"][1];
    assert_eq!([&west["name"], &west["state"]], ["west", "serving"]);
    assert_eq!(west["hosts"][0]["services"][1], "history");
    assert!(report["witness"]["address"].is_string() && report["witness"]["error"].is_null());

    expect(&sites.west, 0, "auto disable --until 1h").await;
    assert_eq!(
        levels(&status(&sites.west).await),
        ["automatic", "synchronous"]
    );
    expect(&sites.west, 0, "auto disable").await;
    until_protected(&sites, "synchronous").await;
    expect(&sites.west, 0, "namespace update --durability async").await;
    until_protected(&sites, "asynchronous").await;
    assert!(status(&sites.west).await["witness"].is_null());
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn a_lost_witness_fails_the_status_and_only_warns_of_a_move() {
    simulate();
    let sites = protected().await;
    sites.witness.kill().await;
    for cluster in [&sites.west, &sites.east] {
        let report = expect(cluster, 1, "status").await;
        assert_eq!(levels(&report), ["automatic", "synchronous"]);
        assert!(report["witness"]["error"].is_string());
        for command in ["readiness", "preflight --to east"] {
            let report = expect(cluster, 0, command).await.to_string();
            assert!(
                report.contains("automatic failover is not armed"),
                "{report}"
            );
        }
    }
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn a_silent_standby_does_not_delay_the_status() {
    simulate();
    let sites = protected().await;
    let link = scenarios_sim::test_env::link(sites.east.address.parse().unwrap());
    sites.west.connect_at(link.address.to_string()).await;
    until_protected(&sites, "automatic").await;
    link.lose_connections();
    let report = status(&sites.west).await;
    assert_eq!(levels(&report), ["automatic", "none"]);
    assert!(
        report["clusters"][1]["error"]
            .to_string()
            .contains("did not respond"),
        "{report}"
    );
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn after_a_takeover_it_shows_the_cause_and_the_missing_standby() {
    simulate();
    let sites = protected().await;
    sites.west.node.kill().await;
    until("east has taken over", async || {
        let report = status(&sites.east).await;
        assert_eq!(report["is_protected"], false);
        report["last_event"]["outcome"] == "done"
    })
    .await;
    let text = printed_as(&sites.east, "status").await.1.concat();
    for part in [
        "RUNNING ALONE SINCE A TAKEOVER  orders: east has taken over from west, and no write was lost",
        "NOT PROTECTED",
        "none (alone, standby unavailable)",
        "automatic failover of orders from west to east",
        "west is down: no heartbeat",
    ] {
        assert!(text.contains(part), "{text}");
    }
    stop([sites.east]).await;
}

/// Waits until the status leads with these words.
async fn until_headline(cluster: &Cluster, words: &str) {
    until(words, async || {
        printed_as(cluster, "status")
            .await
            .1
            .concat()
            .starts_with(words)
    })
    .await;
}

#[tokio::test]
async fn the_headline_says_whether_workflows_run() {
    simulate();
    let sites = protected().await;
    sites.east.node.kill().await;
    until_headline(
        &sites.west,
        "DOWN  orders: writes in west wait for the standby east",
    )
    .await;
    until_headline(&sites.west, "RUNNING ALONE  orders: workflows run in west").await;
    stop([sites.west]).await;

    let sites = armed("--observe").await;
    sites.west.node.kill().await;
    until_headline(
        &sites.east,
        "DOWN OR CUT OFF  orders: the active cluster west",
    )
    .await;
    stop([sites.east]).await;
}

#[tokio::test]
async fn a_cluster_without_its_standby_and_the_witness_may_have_been_deposed() {
    simulate();
    let sites = protected().await;
    sites.witness.kill().await;
    sites.east.node.kill().await;
    let headline = "DOWN OR CUT OFF  orders: writes in west wait for the standby east";
    until_headline(&sites.west, headline).await;
    stop([sites.west]).await;
}

#[tokio::test]
async fn a_standby_reports_a_stopped_heartbeat() {
    simulate();
    let sites = armed("--observe").await;
    sites.west.node.kill().await;
    until("east reports it", async || {
        status(&sites.east).await["problems"]
            .to_string()
            .contains("the heartbeat of west has stopped")
    })
    .await;
    stop([sites.east]).await;
}

#[tokio::test]
async fn a_standby_whose_clock_is_ahead_reports_no_stopped_heartbeat() {
    struct Ahead(SharedClock);
    impl Clock for Ahead {
        fn now_nanos(&self) -> i64 {
            self.0.now_nanos() + 30_000_000_000
        }
    }
    simulate();
    let mut ahead = env();
    ahead.clock = Arc::new(Ahead(ahead.clock));
    let (witness, address) = start_witness(MemoryStore::new().store()).await;
    let sites = armed_in(ahead, witness, &address, "--observe").await;
    tokio::time::sleep(Duration::from_secs(20)).await;
    let is_reported = async || {
        let problems = status(&sites.east).await["problems"].to_string();
        problems.contains("the heartbeat of west has stopped")
    };
    assert!(!is_reported().await);
    sites.west.node.kill().await;
    until("east reports the real stop", is_reported).await;
}

#[tokio::test]
async fn an_empty_cluster_is_not_protected() {
    simulate();
    let empty = start_with_worker("east", |_| {}).await;
    let (code, text) = printed_as(&empty, "status").await;
    assert!(
        code == 1 && text.concat().contains("NO NAMESPACES"),
        "{text:?}"
    );
    stop([empty]).await;
}

#[tokio::test]
async fn a_pair_stays_protected_while_its_connections_are_renewed() {
    simulate();
    let folder = tempfile::tempdir().unwrap();
    let lifetime = [("history.ReplicationStreamMaxLifetime", "2s")];
    let dynamic = settings(folder.path(), &lifetime);
    let west = start_with_worker("west", |c| c.dynamic = dynamic.clone()).await;
    let east = start_with_worker("east", |c| c.dynamic = dynamic.clone()).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    east.hears_of(&west).await;
    until("protected", async || cli(&west, "status").await.0 == 0).await;

    let end = Instant::now() + Duration::from_secs(5);
    let mut samples = tokio::time::interval(Duration::from_millis(20));
    while samples.tick().await < end {
        expect(&west, 0, "status").await;
    }
    stop([west, east]).await;
}
