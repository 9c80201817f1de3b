//! Automatic failover as operators control it. The drills and the model cover its safety.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use cluster_rpc::serve::{Listener, ServeOptions};
use cluster_runtime::{Env, Tasks, network::Listening};
use futures::{FutureExt, future::BoxFuture};
use scenarios_sim::test_env::{env, listen_on_free_port, simulate};
use schema_store::{
    Store,
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};

use super::{clients::receive, *};
use crate::{
    cluster::{start_configured_in, stop},
    gateway,
};

mod reports;
mod status;

struct Sites {
    west: Cluster,
    east: Cluster,
    east_database: Arc<Unreadable>,
    witness: Tasks,
    webhook: Box<dyn Listening>,
    _folder: tempfile::TempDir,
}

/// Refuses writes while it is set, as etcd does when its quota is used up.
#[derive(Default)]
struct Full(AtomicBool);

impl Observer for Full {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let is_refused = operation == "SetRecord" && self.0.load(Ordering::Relaxed);
        is_refused.then(|| async { Fate::Refused }.boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

/// Refuses to read records while it is set.
#[derive(Default)]
struct Unreadable(AtomicBool);

impl Observer for Unreadable {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        let is_refused = operation == "GetRecord" && self.0.load(Ordering::Relaxed);
        is_refused.then(|| async { Fate::Refused }.boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

/// Returns the witness's tasks, and the value of `system.witnessAddress`.
pub(super) async fn start_witness(store: Store) -> (Tasks, String) {
    let (witness, any) = (Tasks::new("witness"), ([127, 0, 0, 1], 0).into());
    let network = env().network;
    let listener = Listener::bind(&network, any, None, ServeOptions::public());
    let listener = listener.await.unwrap();
    let address = listener.address().to_string();
    let routes = replication_witness::routes(store.record, 1, replication_witness::Clients::All);
    listener.serve(&witness, "witness", routes);
    (witness, address)
}

/// `orders` is synchronous, and `auto enable` has run with these options.
async fn armed(options: &str) -> Sites {
    let (witness, address) = start_witness(MemoryStore::new().store()).await;
    // The client must skip the first member.
    armed_with(witness, &format!("no-port,{address}"), options).await
}

async fn armed_with(witness: Tasks, address: &str, options: &str) -> Sites {
    armed_in(env(), witness, address, options).await
}

async fn armed_in(east_env: Env, witness: Tasks, address: &str, options: &str) -> Sites {
    let address = format!("'{address}'");
    let (folder, webhook) = (tempfile::tempdir().unwrap(), listen_on_free_port().await);
    let secret = folder.path().join("secret");
    std::fs::write(&secret, "sesame\n").unwrap();
    let url = format!("'http://{}/failover'", webhook.address().unwrap());
    let values = [
        ("system.witnessAddress", address.as_str()),
        ("worker.failoverWebhookUrl", url.as_str()),
        ("worker.failoverWebhookSecretFile", secret.to_str().unwrap()),
    ];
    let dynamic = settings(folder.path(), &values);
    let west = start_with_worker("west", |config| {
        config.dynamic = dynamic.clone();
        config.metrics = Some(([127, 0, 0, 1], 0).into());
    })
    .await;
    let east_database = Arc::new(Unreadable::default());
    let store = observed(MemoryStore::new().store(), east_database.clone());
    let east = start_configured_in(east_env, "east", store, |c| c.dynamic = dynamic.clone()).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    east.hears_of(&west).await;
    assert!(
        refusal(&west, "auto enable")
            .await
            .contains("no synchronous standby")
    );
    expect(&west, 0, "namespace update --durability sync").await;
    expect(&west, 0, format!("auto enable {options}").trim_end()).await;
    Sites {
        west,
        east,
        east_database,
        witness,
        webhook,
        _folder: folder,
    }
}

async fn refusal(cluster: &Cluster, line: &str) -> String {
    let (code, pieces) = printed(cluster, &format!("{line} -n orders")).await;
    assert_eq!(code, 1, "{pieces:?}");
    pieces.concat()
}

async fn state(cluster: &Cluster) -> String {
    let (_, report) = cli(cluster, "auto status").await;
    report["namespaces"][0]["state"]
        .as_str()
        .unwrap()
        .to_owned()
}

/// A start that was refused for a missing confirmation has been stored.
async fn can_start(cluster: &Cluster) -> bool {
    let mut client = cluster.workflows();
    let started = client.start_workflow_execution(start_request("a")).await;
    started
        .err()
        .is_none_or(|error| error.code() == tonic::Code::AlreadyExists)
}

#[tokio::test]
async fn the_standby_takes_over_and_records_its_evidence() {
    simulate();
    let sites = armed("").await;
    stop([sites.west]).await;
    let announced = receive(&*sites.webhook, 200).await;
    assert_eq!(
        [&announced["event"], &announced["active_cluster"]],
        ["failover", "east"]
    );
    assert!(can_start(&sites.east).await);
    until("the operation is stored", async || {
        expect(&sites.east, 0, "failover list").await[0]["kind"] == "automatic"
    })
    .await;
    let reason = expect(&sites.east, 0, "failover list").await[0]["reason"].to_string();
    assert!(reason.contains("west is down: no heartbeat"), "{reason}");
    stop([sites.east]).await;
}

#[tokio::test]
async fn the_active_cluster_continues_alone_and_says_so() {
    simulate();
    let sites = armed("").await;
    stop([sites.east]).await;
    let announced = receive(&*sites.webhook, 200).await;
    assert_eq!(
        [&announced["event"], &announced["active_cluster"]],
        ["continue_alone", "west"]
    );
    assert!(can_start(&sites.west).await);
    assert_eq!(state(&sites.west).await, "alone");
    stop([sites.west]).await;
}

#[tokio::test]
async fn an_observer_changes_nothing() {
    simulate();
    let sites = armed("--observe").await;
    stop([sites.west]).await;
    assert_eq!(
        receive(&*sites.webhook, 200).await["event"],
        "observed_failover"
    );
    assert_eq!(
        expect(&sites.east, 0, "namespace describe").await["active_cluster"],
        "west"
    );
    assert_eq!(state(&sites.east).await, "observing");
    stop([sites.east]).await;
}

#[tokio::test]
async fn writes_can_wait_for_the_standby_until_an_operator_acts() {
    simulate();
    let sites = armed("--without-standby wait").await;
    stop([sites.east]).await;
    assert!(!can_start(&sites.west).await);
    assert_eq!(state(&sites.west).await, "not_armed");
    let status = refusal(&sites.west, "auto status").await;
    assert!(status.contains("--durability async"), "{status}");
    expect(&sites.west, 0, "namespace update --durability async").await;
    assert!(can_start(&sites.west).await);
    stop([sites.west]).await;
}

#[tokio::test]
async fn a_switchover_stays_armed_and_a_suspension_ends_by_itself() {
    simulate();
    let Sites {
        west,
        east,
        witness: _witness,
        ..
    } = armed("").await;
    expect(&west, 0, "namespace switchover --to east --wait 0s").await;
    assert_eq!(state(&east).await, "armed");
    assert!(
        refusal(&west, "auto disable")
            .await
            .contains("active cluster east")
    );
    let suspended = expect(&east, 0, "auto disable --until 5s").await;
    assert_eq!(suspended["namespaces"][0]["state"], "suspended");
    assert_eq!(suspended["namespaces"][0]["is_armed_afterwards"], true);
    until("it is armed again", async || state(&west).await == "armed").await;
    stop([west, east]).await;
}

#[tokio::test]
async fn an_armed_namespace_is_ready_before_the_verification_has_followed_a_move() {
    simulate();
    let sites = armed("").await;
    until("the runs are verified", async || {
        cli(&sites.west, "verify").await.0 == 0
    })
    .await;
    expect(&sites.west, 0, "namespace switchover --to east --wait 0s").await;
    assert_eq!(state(&sites.east).await, "armed");
    expect(&sites.east, 0, "readiness").await;
    stop([sites.west, sites.east]).await;
}

#[tokio::test]
async fn two_pairs_with_the_same_names_share_a_witness() {
    simulate();
    let (witness, address) = start_witness(MemoryStore::new().store()).await;
    let production = armed_with(witness.clone(), &address, "").await;
    let staging = armed_with(witness, &address, "--wait 30s").await;
    // One pair's west is still running while the other's is down, and the other way round for east.
    stop([production.west, staging.east]).await;
    assert_eq!(
        receive(&*production.webhook, 200).await["event"],
        "failover"
    );
    assert_eq!(
        receive(&*staging.webhook, 200).await["event"],
        "continue_alone"
    );
    stop([production.east, staging.west]).await;
}

#[tokio::test]
async fn a_witness_that_refuses_writes_is_named_and_keeps_the_sessions() {
    simulate();
    let full = Arc::new(Full::default());
    let (witness, address) =
        start_witness(observed(MemoryStore::new().store(), full.clone())).await;
    let sites = armed_with(witness, &address, "").await;
    let until_unarmed = async |count: &str| {
        for cluster in [&sites.west, &sites.east] {
            until("the gauge follows the status", async || {
                let text = cluster.node.metrics().text();
                text.lines().any(|line| {
                    line.starts_with("meridian_automatic_failover_unarmed_namespaces")
                        && line.rsplit(' ').next() == Some(count)
                })
            })
            .await;
        }
    };
    until_unarmed("0").await;

    full.0.store(true, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(1)).await;
    for cluster in [&sites.west, &sites.east] {
        let report = expect(cluster, 1, "auto status").await;
        for text in [&report["witness_error"], &report["namespaces"][0]["detail"]] {
            assert!(
                text.to_string().contains("cannot use the witness"),
                "{report}"
            );
        }
    }
    until_unarmed("1").await;

    stop([sites.west]).await;
    tokio::time::sleep(Duration::from_secs(15)).await;
    full.0.store(false, Ordering::Relaxed);
    until("east takes over", async || {
        state(&sites.east).await == "alone"
    })
    .await;
    stop([sites.east]).await;
}

#[tokio::test]
async fn without_the_witness_a_forced_failover_needs_an_override() {
    simulate();
    let Sites {
        west,
        east,
        witness,
        ..
    } = armed("").await;
    witness.kill().await;
    assert!(can_start(&west).await);
    assert_eq!(state(&west).await, "not_armed");
    stop([west]).await;
    let force = "namespace failover --to east";
    assert!(refusal(&east, force).await.contains("--override-witness"));
    expect(&east, 0, "auto disable --override-witness").await;
    expect(&east, 0, force).await;
    stop([east]).await;
}

#[tokio::test]
async fn the_audit_log_names_each_loss_of_protection() {
    simulate();
    let sites = armed("").await;
    expect(&sites.west, 0, "auto disable --override-witness").await;
    expect(&sites.west, 0, "namespace update --durability async").await;
    let log = crate::audit::entries(&sites.west).await;
    let has = |what: &str, change: &str| {
        let begun = log.iter().filter(|entry| entry.what == what);
        let mut ends = begun.filter_map(|begun| log.iter().find(|end| end.ends == begun.id));
        ends.any(|end| end.after.contains(change))
    };
    let overridden = "changed meridian.automaticFailover from on,interval=300 to override";
    assert!(has("OverrideWitness", overridden), "{log:#?}");
    let asynchronous = "changed meridian.durability from sync:west,east to async";
    assert!(has("UpdateNamespace", asynchronous), "{log:#?}");
    stop([sites.west, sites.east]).await;
}

async fn health(cluster: &Cluster) -> String {
    let address = cluster.node.metrics_address().unwrap().to_string();
    let socket = env().network.connect(&address).await.unwrap();
    crate::monitoring::get(socket, "/health/active?namespace=orders").await
}

#[tokio::test]
async fn an_isolated_cluster_fails_the_health_route_without_a_write() {
    simulate();
    let sites = armed("").await;
    sites.witness.kill().await;
    until("west has lost the witness", async || {
        0.0 < sites.west.metric("meridian_witness_unavailable")
    })
    .await;
    assert!(health(&sites.west).await.contains("200 OK"));
    sites.east.node.kill().await;
    let killed_at = tokio::time::Instant::now();
    until("west fails the route", async || {
        let response = health(&sites.west).await;
        response.contains("503") && response.contains("does not confirm")
    })
    .await;
    assert!(killed_at.elapsed() < Duration::from_secs(7));
    let report = expect(&sites.west, 1, "auto status").await;
    let problem = &report["problems"][0];
    assert_eq!([&problem["kind"], &problem["cluster"]], ["link", "east"]);
    stop([sites.west]).await;
}

#[tokio::test]
async fn a_gateway_holds_calls_until_the_standby_has_taken_over() {
    simulate();
    let sites = armed("").await;
    assert!(can_start(&sites.west).await);
    let gateway =
        gateway::Running::start(&[&sites.west.address, &sites.east.address], |_| ()).await;
    sites.west.node.kill().await;
    for call in [gateway.signal("id"), gateway.signal("")] {
        call.await.unwrap().unwrap();
    }
    assert_eq!(gateway::signals(&sites.east).await, 2);
}
