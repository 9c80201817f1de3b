//! Each keyed job reports a failure while the work on one of its keys fails.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use parking_lot::Mutex;
use proto_messages::temporal::api::workflowservice::v1 as api;
use scenarios_sim::test_env::simulate;
use schema_store::{
    memory::MemoryStore,
    observed::{Failure, Fate, Observer, Part, observed},
};

use super::*;
use crate::cluster::{start_configured_on, start_with_worker_on, stop};

/// Refuses one operation of the store.
#[derive(Default)]
struct Refusing(Mutex<Option<&'static str>>);

impl Refusing {
    fn store() -> (Arc<Self>, schema_store::Store) {
        let refusing = Arc::new(Self::default());
        let store = observed(MemoryStore::new().store(), refusing.clone());
        (refusing, store)
    }

    fn set(&self, operation: Option<&'static str>) {
        *self.0.lock() = operation;
    }
}

impl Observer for Refusing {
    fn before(&self, _: Part, operation: &'static str) -> Option<BoxFuture<'static, Fate>> {
        (*self.0.lock() == Some(operation)).then(|| async { Fate::Refused }.boxed())
    }

    fn called(&self, _: Part, _: &'static str, _: Duration, _: Option<Failure>) {}
}

/// Evaluates the query of the monitoring guide.
fn is_failing(cluster: &Cluster, job: &str) -> bool {
    let text = cluster.node.metrics().text();
    let [success, error] = ["success", "error"].map(|kind| {
        let metric = format!("meridian_job_last_{kind}_timestamp_seconds{{");
        let label = format!("task=\"{job}\"");
        let mut lines = text.lines();
        let line = lines.find(|line| line.starts_with(&metric) && line.contains(&label));
        let (_, value) = line.expect(job).rsplit_once(' ').unwrap();
        value.parse::<f64>().unwrap()
    });
    success < error
}

/// The successful listings of the keys must not hide the failure.
async fn keeps_failing(cluster: &Cluster, job: &str) {
    until(job, async || is_failing(cluster, job)).await;
    for _ in 0..100 {
        tokio::time::sleep(Duration::from_millis(110)).await;
        assert!(is_failing(cluster, job), "{job}");
    }
}

async fn succeeds(cluster: &Cluster, job: &str) {
    until(job, async || !is_failing(cluster, job)).await;
}

#[tokio::test]
async fn the_jobs_of_a_standby_fail_while_its_peer_is_down() {
    simulate();
    let (west, east, _folders) = replicating_pair(&[]).await;
    let jobs = [
        "watermarks",
        "namespace-pullers",
        "replication-pullers",
        "resync",
    ];
    for job in jobs {
        succeeds(&east, job).await;
    }
    stop([west]).await;
    for job in jobs {
        keeps_failing(&east, job).await;
    }
    stop([east]).await;
}

#[tokio::test]
async fn a_backup_that_cannot_be_written_fails_its_job() {
    let west = start_with_worker("west", |config| {
        config.archival.history.providers.filestore = Some(Default::default());
    })
    .await;
    register(&west, "orders", &[]).await;
    let folder = tempfile::tempdir().unwrap();
    let storage = folder.path().join("orders");
    let uri = format!("file://{}", storage.display());
    let enable = format!("namespace backup enable --to {uri} --retention 1h");
    expect(&west, 0, &enable).await;
    until("the backup has begun", async || {
        storage.join("log").exists()
    })
    .await;
    assert!(!is_failing(&west, "namespace-backups"));

    std::fs::rename(&storage, folder.path().join("moved")).unwrap();
    std::fs::write(&storage, "not a directory").unwrap();
    start_workflow(&west, "orders", "order").await;
    until("the job fails", async || {
        is_failing(&west, "namespace-backups")
    })
    .await;
    expect(&west, 0, "namespace backup disable").await;
    succeeds(&west, "namespace-backups").await;
    stop([west]).await;
}

#[tokio::test]
async fn a_copy_that_cannot_be_filled_fails_its_job() {
    simulate();
    let (refusing, store) = Refusing::store();
    let west = start_with_worker_on("west", store).await;
    register(&west, "orders", &[]).await;
    start_workflow(&west, "orders", "order").await;
    tokio::time::sleep(Duration::from_secs(10)).await;

    refusing.set(Some("ListConcreteExecutions"));
    let operator = async {
        keeps_failing(&west, "namespace-copies").await;
        refusing.set(None);
    };
    let line = "namespace restore --from-namespace orders --as copy --at 5s";
    let ((code, lines), ()) = tokio::join!(printed(&west, line), operator);
    assert_eq!(code, 0, "{lines:#?}");
    succeeds(&west, "namespace-copies").await;
    stop([west]).await;
}

#[tokio::test]
async fn a_plan_that_cannot_be_read_fails_its_job() {
    simulate();
    let (refusing, store) = Refusing::store();
    let west = start_with_worker("west", |_| {}).await;
    let east = start_with_worker_on("east", store).await;
    west.connect(&east).await;
    east.connect(&west).await;
    register(&west, "orders", &["west", "east"]).await;
    until("east is ready", async || {
        cli(&east, "preflight --to east").await.0 == 0
    })
    .await;
    for line in ["plan create p --to east --all", "plan run p"] {
        let (code, lines) = printed(&east, line).await;
        assert_eq!(code, 0, "{lines:#?}");
    }
    assert!(!is_failing(&east, "failover-plans"));

    refusing.set(Some("GetRecord"));
    keeps_failing(&east, "failover-plans").await;
    refusing.set(None);
    succeeds(&east, "failover-plans").await;
    stop([west, east]).await;
}

#[tokio::test]
async fn a_drainage_that_cannot_be_counted_fails_its_job() {
    simulate();
    let (refusing, store) = Refusing::store();
    let folder = tempfile::tempdir().unwrap();
    let grace = (
        "matching.wv.VersionDrainageStatusVisibilityGracePeriod",
        "10s",
    );
    let dynamic = settings(folder.path(), &[grace]);
    let west = start_configured_on("west", store, |config| config.dynamic = dynamic).await;
    register(&west, "orders", &[]).await;
    for build_id in ["a", "b"] {
        let request = api::SetWorkerDeploymentCurrentVersionRequest {
            namespace: "orders".into(),
            deployment_name: "shop".into(),
            build_id: build_id.into(),
            identity: "test".into(),
            allow_no_pollers: true,
            ..Default::default()
        };
        let mut client = west.workflows();
        let set = client.set_worker_deployment_current_version(request);
        set.await.unwrap();
    }

    refusing.set(Some("CountWorkflowExecutions"));
    keeps_failing(&west, "drainage-refresh").await;
    refusing.set(None);
    succeeds(&west, "drainage-refresh").await;
    stop([west]).await;
}
