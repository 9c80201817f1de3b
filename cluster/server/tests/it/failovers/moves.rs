//! `meridian namespace move` between two pairs. The drills and the models cover its safety.

use std::time::Duration;

use cluster_runtime::Tasks;
use proto_failover::meridian::failover::v1::DropReplicaRequest;
use proto_failover_service::meridian::failover::v1::failover_service_client::FailoverServiceClient;
use proto_ids::{ShardId, TaskId};
use proto_messages::temporal::api::{
    nexus::v1::{EndpointSpec, EndpointTarget, endpoint_target},
    operatorservice::v1::{CreateNexusEndpointRequest, ListNexusEndpointsRequest},
};
use proto_replication::meridian::replication::v1::GetVerificationRequest;
use proto_services::meridian::replication::v1::replication_extension_service_client::ReplicationExtensionServiceClient;
use scenarios_sim::test_env::simulate;
use schema_store::memory::MemoryStore;
use tokio::time::sleep;

use super::{automatic::start_witness, *};
use crate::cluster::{SHARDS, start_configured_on, stop};

const TO: &str = "--to north,south";

/// Each pair has its own witness and master cluster. `orders` is armed in west and east.
struct Pairs {
    west: Cluster,
    east: Cluster,
    north: Cluster,
    south: Cluster,
    _witnesses: [(Tasks, TempDir); 2],
}

async fn start_pair(
    names: [&'static str; 2],
    values: &[(&str, &str)],
) -> ([Cluster; 2], (Tasks, TempDir)) {
    let (witness, address) = start_witness(MemoryStore::new().store()).await;
    let folder = tempfile::tempdir().unwrap();
    let address = format!("'{address}'");
    let values = [&[("system.witnessAddress", address.as_str())], values].concat();
    let dynamic = settings(folder.path(), &values);
    let start = async |name| {
        start_configured_on(name, MemoryStore::new().store(), |config| {
            config.dynamic = dynamic.clone();
            config.cluster.master = names[0].into();
        })
        .await
    };
    (
        [start(names[0]).await, start(names[1]).await],
        (witness, folder),
    )
}

impl Pairs {
    async fn start() -> Self {
        Self::with_settings(&[]).await
    }

    async fn with_settings(values: &[(&str, &str)]) -> Self {
        simulate();
        let ([west, east], old) = start_pair(["west", "east"], values).await;
        let ([north, south], new) = start_pair(["north", "south"], values).await;
        let pairs = Self {
            west,
            east,
            north,
            south,
            _witnesses: [old, new],
        };
        for one in pairs.all() {
            for other in pairs.all().into_iter().filter(|it| it.name != one.name) {
                one.connect(other).await;
            }
        }
        register(&pairs.west, "orders", &["west", "east"]).await;
        pairs.east.hears_of(&pairs.west).await;
        expect(&pairs.west, 0, "namespace update --durability sync").await;
        expect(&pairs.west, 0, "auto enable --min-interval 0s").await;
        start_workflow(&pairs.west, "orders", "order").await;
        pairs
    }

    fn all(&self) -> [&Cluster; 4] {
        [&self.west, &self.east, &self.north, &self.south]
    }

    async fn moving(&self, expected: u8, options: &str) -> Value {
        moving_among(&self.all(), expected, options).await
    }

    async fn stop(self) {
        stop([self.west, self.east, self.north, self.south]).await;
    }
}

/// Calls the first cluster. Returns the report, or the error's text.
async fn moving_among(clusters: &[&Cluster], expected: u8, options: &str) -> Value {
    let line = format!("namespace move -n orders -o json --timeout 90s {options}");
    let (code, lines) = printed_among(clusters[0], clusters, &line).await;
    assert_eq!(code, expected, "{options}: {lines:#?}");
    let last = lines.last().unwrap();
    serde_json::from_str(last).unwrap_or(last.as_str().into())
}

/// The stored tasks would deliver the runs to a new replica without a backfill.
async fn until_tasks_are_trimmed(cluster: &Cluster) {
    for shard in (1..=SHARDS).map(ShardId::new) {
        let store = &cluster.store.execution;
        let trimmed = async {
            while !store
                .outbox_read(shard, TaskId::default(), 1)
                .await
                .unwrap()
                .is_empty()
            {
                sleep(Duration::from_secs(1)).await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(300), trimmed).await;
        waited.expect("the shard trims its tasks");
    }
}

async fn status(cluster: &Cluster) -> Value {
    cli(cluster, "status").await.1
}

async fn assert_armed_in(cluster: &Cluster) {
    let status = status(cluster).await;
    let namespace = &status["namespaces"][0];
    assert_eq!(namespace["active"], cluster.name, "{status:#}");
    assert_eq!(namespace["current"], "automatic", "{status:#}");
    assert_eq!(namespace["is_protected"], true, "{status:#}");
}

#[tokio::test]
async fn a_namespace_moves_can_be_taken_back_and_leaves_nothing_behind() {
    let pairs = Pairs::start().await;
    let planned = pairs.moving(0, &format!("{TO} --dry-run")).await;
    assert_eq!(
        planned["remaining_actions"].as_array().unwrap().len(),
        6,
        "{planned:#}"
    );
    assert_eq!(pairs.north.runs().await.len(), 0);

    let moved = pairs.moving(0, &format!("{TO} --keep-for 3d")).await;
    assert_eq!(moved["state"], "moved");
    let next = moved["next_command"].as_str().unwrap();
    assert!(next.contains("--keep-for 3d --timeout 90s"), "{next}");
    assert_armed_in(&pairs.north).await;
    let in_west = status(&pairs.west).await;
    assert_eq!(in_west["problems"][0]["kind"], "move", "{in_west:#}");
    let overview = crate::console::page(&pairs.north, "").await;
    assert!(overview.contains("orders has moved to north and south"));
    // An omitted option must not shorten the time.
    assert_eq!(pairs.moving(0, TO).await["keep_until"], moved["keep_until"]);
    start_workflow(&pairs.north, "orders", "later").await;

    for _ in 0..2 {
        pairs.moving(0, "--back").await;
        assert_armed_in(&pairs.west).await;
    }
    assert_eq!(pairs.east.runs().await.len(), 2);

    let finished = pairs.moving(0, &format!("{TO} --keep-for 0s")).await;
    assert_eq!(finished["state"], "finished");
    sleep(Duration::from_secs(60)).await;
    let mut counts = Vec::new();
    for cluster in pairs.all() {
        counts.push(cluster.runs().await.len());
    }
    assert_eq!(counts, [0, 0, 2, 2]);
    assert_eq!(cli(&pairs.west, "namespace describe").await.0, 1);
    assert_armed_in(&pairs.north).await;
    assert_eq!(
        status(&pairs.north).await["problems"],
        Value::Array(Vec::new())
    );
    assert_eq!(
        pairs.moving(0, TO).await["actions"],
        Value::Array(Vec::new())
    );

    pairs.moving(0, "--to east,west --keep-for 0s").await;
    assert_armed_in(&pairs.east).await;
    assert_eq!(pairs.west.runs().await.len(), 2);
    pairs.stop().await;
}

#[tokio::test]
async fn a_move_sends_each_run_once_and_waits_for_the_verification() {
    let pairs = Pairs::start().await;
    for number in 1..40 {
        start_workflow(&pairs.west, "orders", &format!("order-{number}")).await;
    }
    until_tasks_are_trimmed(&pairs.west).await;

    let line = format!("namespace move -n orders -o json --timeout 90s {TO}");
    let (code, lines) = printed_among(&pairs.west, &pairs.all(), &line).await;

    assert_eq!(code, 0, "{lines:#?}");
    assert_eq!(pairs.west.metric("meridian_resync_runs_sent_total"), 40.0);
    let has_line = |text: &str| lines.iter().any(|line| line.contains(text));
    assert!(
        has_line("40 sent") && !has_line("catching up"),
        "{lines:#?}"
    );
    pairs.stop().await;
}

#[tokio::test]
async fn a_standby_compares_no_run_with_a_cluster_that_awaits_its_backfill() {
    let pairs = Pairs::with_settings(&[("worker.resyncRunsPerSecond", "0")]).await;
    until_tasks_are_trimmed(&pairs.west).await;
    let mut east = ReplicationExtensionServiceClient::new(pairs.east.channel.clone());
    let request = GetVerificationRequest {
        namespace: "orders".into(),
        local_only: true,
    };

    expect(
        &pairs.west,
        0,
        "namespace update --clusters west,east,north",
    )
    .await;

    until("east waits for the backfill", async || {
        let response = east.get_verification(request.clone()).await.unwrap();
        let mut results = response.into_inner().verifications.into_iter();
        results.any(|it| {
            it.to_cluster == "north"
                && it.detail.contains("needs a backfill")
                && it.pass_checked_runs == 0
        })
    })
    .await;
    pairs.stop().await;
}

#[tokio::test]
async fn a_replica_refuses_to_drop_its_copy() {
    let pairs = Pairs::start().await;
    let described = expect(&pairs.west, 0, "namespace describe").await;
    for cluster in [&pairs.west, &pairs.east] {
        let request = DropReplicaRequest {
            namespace: "orders".into(),
            namespace_id: described["id"].as_str().unwrap().into(),
        };
        let refused = FailoverServiceClient::new(cluster.channel.clone())
            .drop_replica(request)
            .await;
        assert_eq!(refused.unwrap_err().code(), tonic::Code::FailedPrecondition);
    }
    pairs.stop().await;
}

#[tokio::test]
async fn a_move_that_cannot_work_changes_nothing() {
    let pairs = Pairs::start().await;
    for (options, expected) in [
        ("--to north", "needs two clusters"),
        ("--to east,north", "already uses east"),
        ("--to north,north", "twice"),
        ("--to north,nowhere", "does not know cluster nowhere"),
        ("--back", "no unfinished move"),
    ] {
        let refusal = pairs.moving(1, options).await;
        assert!(refusal.as_str().unwrap().contains(expected), "{refusal}");
    }
    register(&pairs.north, "orders", &["north", "south"]).await;
    let refusal = pairs.moving(1, TO).await;
    assert!(
        refusal
            .as_str()
            .unwrap()
            .contains("another namespace named orders")
    );
    assert_eq!(
        expect(&pairs.west, 0, "namespace describe").await["clusters"]
            .as_array()
            .unwrap()
            .len(),
        2
    );
    pairs.stop().await;
}

#[tokio::test]
async fn an_endpoint_moves_with_its_namespace_once_the_operator_accepts_that() {
    let pairs = Pairs::start().await;
    let worker = endpoint_target::Worker {
        namespace: "orders".into(),
        task_queue: "nexus".into(),
    };
    let spec = Some(EndpointSpec {
        name: "payments".into(),
        target: Some(EndpointTarget {
            variant: Some(endpoint_target::Variant::Worker(worker)),
        }),
        ..Default::default()
    });
    let created = pairs
        .west
        .operator()
        .create_nexus_endpoint(CreateNexusEndpointRequest { spec })
        .await;
    created.unwrap();

    let stopped = pairs.moving(1, TO).await;
    assert_eq!(stopped["obstacles"][0]["check"], "nexus-endpoints");
    assert_eq!(stopped["actions"], Value::Array(Vec::new()));
    pairs
        .moving(0, &format!("{TO} --accept nexus-endpoints --keep-for 0s"))
        .await;

    let listed = pairs
        .south
        .operator()
        .list_nexus_endpoints(ListNexusEndpointsRequest::default())
        .await;
    assert_eq!(listed.unwrap().into_inner().endpoints.len(), 1);
    pairs.stop().await;
}

#[tokio::test]
async fn a_forced_failover_to_the_old_pair_ends_a_move_with_its_protection_there() {
    let pairs = Pairs::start().await;
    pairs.moving(0, TO).await;
    expect(&pairs.east, 0, "namespace failover --to east").await;

    let undone = pairs.moving(0, "--back --keep-for 0s").await;

    assert_eq!(undone["state"], "finished");
    assert_armed_in(&pairs.east).await;
    pairs.stop().await;
}

#[tokio::test]
async fn an_abandoned_reversal_does_not_shorten_the_time_to_keep() {
    let pairs = Pairs::start().await;
    pairs.moving(0, &format!("{TO} --keep-for 7d")).await;
    pairs.moving(1, "--back --max-pause 1ms").await;

    assert_eq!(pairs.moving(0, TO).await["state"], "moved");

    assert_eq!(pairs.west.runs().await.len(), 1);
    pairs.stop().await;
}

#[tokio::test]
async fn a_move_can_be_undone_without_a_lost_cluster() {
    let pairs = Pairs::start().await;
    pairs.moving(0, TO).await;
    stop([pairs.south]).await;
    let rest = [&pairs.west, &pairs.east, &pairs.north];
    for line in [
        "auto disable",
        "namespace update --durability async",
        "namespace update --clusters west,east,north",
    ] {
        expect(&pairs.north, 0, line).await;
    }
    sleep(Duration::from_secs(10)).await;
    for cluster in rest {
        let line = "cluster remove --name south";
        let (code, lines) = printed_among(cluster, &[], line).await;
        assert_eq!(code, 0, "{lines:#?}");
    }

    let undone = moving_among(&rest, 0, "--back --keep-for 0s").await;

    assert_eq!(undone["active"], "west");
    stop([pairs.west, pairs.east, pairs.north]).await;
}

#[tokio::test]
async fn a_finished_move_does_not_report_success_without_the_standby() {
    let pairs = Pairs::start().await;
    pairs.moving(0, &format!("{TO} --keep-for 0s")).await;
    stop([pairs.south]).await;
    sleep(Duration::from_secs(30)).await;

    let error = moving_among(&[&pairs.north, &pairs.west, &pairs.east], 1, TO).await;

    assert!(error.as_str().unwrap().contains("not protected"), "{error}");
    stop([pairs.west, pairs.east, pairs.north]).await;
}
