//! Whether a process lives and whether it can serve, as whoever starts and stops processes asks: over HTTP and by gRPC's
//! own health service.

use std::time::{Duration, Instant};

use scenarios_launcher::Cluster;
use sqlx::{Connection, Executor, PgConnection};
use tonic::transport::{Channel, Endpoint};
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};

use crate::{postgres, roles::create_cluster};

const WORKFLOWS: &str = "temporal.api.workflowservice.v1.WorkflowService";
/// How long a change may take to be seen, on a busy machine.
const SEEN: Duration = Duration::from_secs(60);

/// The answer of a process.
#[derive(Debug, PartialEq)]
struct Told {
    live: bool,
    ready: bool,
    /// Over gRPC, of the process.
    process: Option<ServingStatus>,
    /// Over gRPC, of the service that clients call.
    workflows: Option<ServingStatus>,
}

const READY: Told = Told {
    live: true,
    ready: true,
    process: Some(ServingStatus::Serving),
    workflows: Some(ServingStatus::Serving),
};
const LIVE: Told = Told {
    live: true,
    ready: false,
    process: Some(ServingStatus::Serving),
    workflows: Some(ServingStatus::NotServing),
};

async fn asked(channel: &Channel, service: &str) -> Option<ServingStatus> {
    let request = HealthCheckRequest {
        service: service.into(),
    };
    let answer = HealthClient::new(channel.clone())
        .check(request)
        .await
        .ok()?;
    Some(answer.into_inner().status())
}

/// Waits until the frontend says this, and this of why it is not ready.
async fn tells(cluster: &Cluster, expected: &Told, why: &str) {
    let at = format!("http://{}", cluster.address());
    let channel = Endpoint::from_shared(at)
        .expect("an address")
        .connect_lazy();
    let begun = Instant::now();
    loop {
        let (live, ready) = (
            cluster.get(0, "/health/live").await,
            cluster.get(0, "/health/ready").await,
        );
        let told = Told {
            live: live.starts_with("HTTP/1.1 200"),
            ready: ready.starts_with("HTTP/1.1 200"),
            process: asked(&channel, "").await,
            workflows: asked(&channel, WORKFLOWS).await,
        };
        if told == *expected && ready.contains(why) {
            return;
        }
        assert!(
            begun.elapsed() < SEEN,
            "{told:?} instead of {expected:?}: {ready}"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_frontend_without_owners_or_without_store_lives_and_is_not_ready() {
    let Some(postgres) = postgres::start().await else {
        return;
    };
    let dir = tempfile::tempdir().expect("folder");
    let mut cluster = create_cluster(dir.path(), &postgres, &["frontend", "history"]).await;
    cluster.hosts[0].start().unwrap();
    tells(
        &cluster,
        &LIVE,
        "no history host is available to own shards",
    )
    .await;
    cluster.hosts[1].start().unwrap();
    tells(&cluster, &READY, "ready").await;
    drop(postgres);
    tells(&cluster, &LIVE, "cannot be reached").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_that_can_load_no_shard_is_not_ready() {
    let Some(postgres) = postgres::start().await else {
        return;
    };
    let dir = tempfile::tempdir().expect("folder");
    let mut cluster = create_cluster(dir.path(), &postgres, &[]).await;
    let mut database = PgConnection::connect(&postgres.url("meridian"))
        .await
        .unwrap();
    let refuse = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN RAISE insufficient_privilege; END';
        CREATE TRIGGER refuse BEFORE INSERT OR UPDATE ON shard FOR EACH ROW EXECUTE FUNCTION refuse()";
    database.execute(refuse).await.unwrap();
    cluster.hosts[0].start().unwrap();
    // A script that waits for the first 200 would continue with the next host.
    let begun = Instant::now();
    loop {
        let response = cluster.get(0, "/health/ready").await;
        assert!(
            !response.starts_with("HTTP/1.1 200") && begun.elapsed() < SEEN,
            "{response}"
        );
        if response.contains("can load none of its shards") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    tells(&cluster, &LIVE, "can load none of its shards").await;
    database
        .execute("DROP FUNCTION refuse CASCADE")
        .await
        .unwrap();
    tells(&cluster, &READY, "ready").await;
}
