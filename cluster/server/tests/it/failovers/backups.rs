//! A namespace's backup in a simulated bucket: its settings, and what it costs.

use std::time::Duration;

use cluster_server::config::{GStorage, NodeConfig};
use http::Method;
use proto_messages::temporal::api::{
    common::v1::{Payload, Payloads},
    namespace::v1::UpdateNamespaceInfo,
    workflowservice::v1 as api,
};
use scenarios_sim::{
    Bucket,
    test_env::{bucket, simulate},
};
use tokio::time::sleep;

use super::*;
use crate::cluster::{restart_with_worker, stop};

const ENABLE: &str = "namespace backup enable --to gs://backups/orders/";

pub(super) struct Storage {
    bucket: Bucket,
    folder: TempDir,
}

impl Storage {
    pub async fn new() -> Self {
        simulate();
        let (bucket, folder) = (bucket().await, TempDir::new().unwrap());
        bucket.set_failure_rate(0.0);
        let credentials = bucket.credentials().to_string();
        std::fs::write(folder.path().join("credentials.json"), credentials).unwrap();
        Self { bucket, folder }
    }

    fn configure(&self, config: &mut NodeConfig) {
        let mut provider = GStorage::default();
        let credentials = self.folder.path().join("credentials.json");
        provider.credentials_path = Some(credentials.display().to_string());
        provider.endpoint = Some(self.bucket.endpoint());
        config.archival.history.providers.gstorage = Some(provider);
    }

    async fn cluster(&self, name: &'static str) -> Cluster {
        start_with_worker(name, |config| self.configure(config)).await
    }

    pub async fn backed_up_pair(&self) -> (Cluster, Cluster) {
        let (west, east) = (self.cluster("west").await, self.cluster("east").await);
        west.connect(&east).await;
        east.connect(&west).await;
        register(&west, "orders", &["west", "east"]).await;
        until("both clusters can back up", async || {
            cli(&west, ENABLE).await.0 == 0
        })
        .await;
        (west, east)
    }

    async fn backed_up_cluster(&self, options: &str) -> Cluster {
        let west = self.cluster("west").await;
        register(&west, "orders", &[]).await;
        expect(&west, 0, &format!("{ENABLE} {options}")).await;
        sleep(Duration::from_secs(30)).await;
        west
    }
}

async fn backup_status(cluster: &Cluster) -> Value {
    let (_, mut status) = cli(cluster, "status").await;
    assert!(status.is_object(), "{status}");
    status["backups"][0].take()
}

async fn signal(cluster: &Cluster, data: Vec<u8>) {
    let payload = Payload {
        data: data.into(),
        ..Payload::default()
    };
    let request = api::SignalWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: Some(WorkflowExecution {
            workflow_id: "order".into(),
            ..WorkflowExecution::default()
        }),
        signal_name: "add".into(),
        input: Some(Payloads {
            payloads: vec![payload],
        }),
        ..Default::default()
    };
    let signalled = cluster.workflows().signal_workflow_execution(request).await;
    signalled.unwrap();
}

/// 50 kB that do not compress.
fn noise() -> Vec<u8> {
    let byte = |n: u64| (n.pow(3).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56) as u8;
    (0..50_000).map(byte).collect()
}

#[tokio::test]
async fn a_writer_with_a_slow_upload_does_not_look_silent() {
    let storage = Storage::new().await;
    let west = storage.backed_up_cluster("--retention 1h").await;
    start_workflow(&west, "orders", "order").await;
    sleep(Duration::from_secs(10)).await;
    storage.bucket.set_time_per_byte(Duration::from_micros(550));
    signal(&west, noise()).await;
    for _ in 0..3 {
        storage.bucket.take_requests();
        sleep(Duration::from_secs(13)).await;
        let requests = storage.bucket.take_requests();
        assert!(requests.iter().any(|(method, _)| method == Method::POST));
    }
    stop([west]).await;
}

#[tokio::test]
async fn another_cluster_of_the_same_name_cannot_erase_from_a_running_backup() {
    let storage = Storage::new().await;
    let west = storage.backed_up_cluster("--retention 1h").await;
    start_workflow(&west, "orders", "order").await;
    sleep(Duration::from_secs(30)).await;
    let other = storage.cluster("west").await;
    let erase = "namespace backup erase --from gs://backups/orders --workflow-id order";
    let (code, lines) = printed(&other, erase).await;
    assert_eq!(code, 1, "{lines:?}");
    let preview = "namespace restore --from gs://backups/orders --dry-run";
    let (_, preview) = printed(&west, preview).await;
    assert!(preview.concat().contains(r#""open_runs": 1"#));
    stop([west, other]).await;
}

#[tokio::test]
async fn a_loss_after_an_idle_period_leaves_that_period_restorable() {
    let storage = Storage::new().await;
    let west = storage.backed_up_cluster("--retention 1h").await;
    let early = backup_status(&west).await["latest_time"].take();
    sleep(Duration::from_secs(100)).await;
    let mut old = Vec::new();
    storage.bucket.lose(|key| {
        old.push(key.to_owned());
        false
    });
    expect(&west, 0, "namespace backup base").await;
    let is_new = |key: &str| key.ends_with(".runs") && !old.iter().any(|it| it == key);
    assert_ne!(storage.bucket.lose(is_new), 0);
    let early = early.as_str().unwrap();
    let preview = format!("namespace restore --from gs://backups/orders --at {early} --dry-run");
    assert_eq!(printed(&west, &preview).await.0, 0);
    stop([west]).await;
}

#[tokio::test]
async fn the_old_active_cluster_does_not_remove_a_deleted_run_before_the_new_one() {
    let storage = Storage::new().await;
    let (west, east) = storage.backed_up_pair().await;
    start_workflow(&west, "orders", "order").await;
    sleep(Duration::from_secs(40)).await;
    let info = west.describe("order").await.workflow_execution_info;
    let request = DeleteWorkflowExecutionRequest {
        namespace: "orders".into(),
        workflow_execution: info.unwrap().execution,
    };
    let deleted = west.workflows().delete_workflow_execution(request).await;
    deleted.unwrap();
    sleep(Duration::from_secs(7)).await;
    expect(&west, 0, "namespace switchover --to east").await;
    for _ in 0..200 {
        let in_west = west.runs().await.len();
        assert!(east.runs().await.len() <= in_west);
        sleep(Duration::from_millis(250)).await;
    }
    assert_eq!(west.runs().await.len(), 0);
    stop([west, east]).await;
}

#[tokio::test]
async fn disable_stores_the_last_changes_although_the_storage_fails_briefly() {
    let storage = Storage::new().await;
    let west = storage.backed_up_cluster("--retention 1h").await;
    start_workflow(&west, "orders", "order").await;
    storage.bucket.set_failure_rate(1.0);
    let (disabled, ()) = tokio::join!(expect(&west, 0, "namespace backup disable"), async {
        sleep(Duration::from_secs(25)).await;
        storage.bucket.set_failure_rate(0.0);
    });
    assert!(disabled["latest_time"].is_string(), "{disabled}");
    stop([west]).await;
}

#[tokio::test]
async fn a_preview_reads_many_objects_although_some_requests_fail() {
    let storage = Storage::new().await;
    let west = storage.backed_up_cluster("--retention 1h").await;
    start_workflow(&west, "orders", "order").await;
    for _ in 0..40 {
        signal(&west, Vec::new()).await;
        sleep(Duration::from_secs(10)).await;
    }
    storage.bucket.take_requests();
    storage.bucket.set_failure_rate(0.05);

    let preview = "namespace restore --from gs://backups/orders --dry-run";
    let (code, lines) = printed(&west, preview).await;

    assert_eq!(code, 0, "{lines:?}");
    assert!(40 < storage.bucket.take_requests().len());
    stop([west]).await;
}

#[tokio::test]
async fn succeed_waits_for_the_decision_on_a_cluster_that_has_just_started() {
    let storage = Storage::new().await;
    let west = storage.backed_up_cluster("--retention 1h").await;
    let west = restart_with_worker(west, |config| storage.configure(config)).await;
    let before = backup_status(&west).await["latest_time"].take();
    let done = expect(&west, 0, "namespace backup succeed").await;
    assert_eq!(done["is_changed"], false);
    assert!(before.as_str() < done["latest_time"].as_str());
    stop([west]).await;
}

#[tokio::test]
async fn an_expiry_that_the_writer_has_not_carried_out_does_not_apply_later() {
    let storage = Storage::new().await;
    let west = storage.backed_up_cluster("--retention 90d").await;
    let earliest = backup_status(&west).await["earliest_time"].take();
    let without_worker = west.restart(|config| storage.configure(config)).await;
    let expire = "namespace backup enable --retention 1m --expire-now";
    assert_eq!(printed(&without_worker, expire).await.0, 1);
    let west = restart_with_worker(without_worker, |config| storage.configure(config)).await;
    sleep(Duration::from_secs(150)).await;
    let status = backup_status(&west).await;
    assert_eq!(status["is_current"], true);
    assert_eq!(status["earliest_time"], earliest);
    stop([west]).await;
}

#[tokio::test]
async fn an_idle_pair_makes_at_most_200_requests_an_hour_and_stays_current() {
    let storage = Storage::new().await;
    let (west, east) = storage.backed_up_pair().await;
    sleep(Duration::from_secs(100)).await;
    storage.bucket.take_requests();

    for _ in 0..24 {
        sleep(Duration::from_secs(30)).await;
        for cluster in [&west, &east] {
            assert_eq!(backup_status(cluster).await["is_current"], true);
        }
    }

    let requests = storage.bucket.take_requests();
    // Each manifest is deleted in the end.
    let writes = requests.iter().filter(|(method, _)| method == Method::POST);
    let hourly = 5 * (requests.len() + writes.count());
    assert!((100..=200).contains(&hourly), "{hourly}: {requests:?}");
    stop([west, east]).await;
}

#[tokio::test]
async fn an_outage_of_the_storage_does_not_store_a_run_again() {
    let storage = Storage::new().await;
    let west = storage.backed_up_cluster("--retention 1h").await;
    start_workflow(&west, "orders", "order").await;
    signal(&west, noise()).await;
    sleep(Duration::from_secs(30)).await;
    let largest = || {
        storage
            .bucket
            .take_requests()
            .into_iter()
            .map(|(_, bytes)| bytes)
            .max()
    };
    assert!(Some(40_000) < largest());

    storage.bucket.set_failure_rate(1.0);
    signal(&west, Vec::new()).await;
    sleep(Duration::from_secs(70)).await;
    assert_eq!(backup_status(&west).await["is_current"], false);
    storage.bucket.set_failure_rate(0.0);
    signal(&west, Vec::new()).await;
    sleep(Duration::from_secs(30)).await;

    assert_eq!(backup_status(&west).await["is_current"], true);
    assert!(largest() < Some(2_000));
    stop([west]).await;
}

#[tokio::test]
async fn options_keep_their_values_and_a_shorter_retention_waits() {
    let storage = Storage::new().await;
    let west = storage.backed_up_cluster("--retention 90d").await;
    let earliest = backup_status(&west).await["earliest_time"].take();
    start_workflow(&west, "orders", "order").await;
    expect(&west, 0, "namespace backup disable").await;
    let preview = "namespace restore --from gs://backups/%6Frders --dry-run";
    let (_, preview) = printed(&west, preview).await;
    assert!(
        preview.concat().contains(r#""open_runs": 1"#),
        "{preview:?}"
    );

    let enabled = expect(&west, 0, "namespace backup enable").await;
    assert_eq!(enabled["uri"], "gs://backups/orders");
    assert_eq!(enabled["retention_seconds"], 90 * 86_400);

    let shortened = expect(&west, 0, "namespace backup enable --retention 1m").await;
    assert_eq!(shortened["shortened"]["expires_from_time"], earliest);
    sleep(Duration::from_secs(110)).await;
    assert_eq!(backup_status(&west).await["earliest_time"], earliest);
    let repeat = async || {
        sleep(Duration::from_secs(1)).await;
        let mut again = expect(&west, 0, "namespace backup enable --retention 1m").await;
        again["shortened"]["effective_time"].take()
    };
    assert_eq!(repeat().await, repeat().await);

    expect(
        &west,
        0,
        "namespace backup enable --retention 1m --expire-now",
    )
    .await;
    sleep(Duration::from_secs(100)).await;
    assert!(earliest.as_str() < backup_status(&west).await["earliest_time"].as_str());
    stop([west]).await;
}

#[tokio::test]
async fn a_port_that_authenticates_nobody_cannot_change_a_backup() {
    simulate();
    let west = start_with_worker("west", |config| {
        let frontend = config.roles.get_mut(&cluster_server::Role::Frontend);
        frontend.unwrap().grpc.set_ip([0, 0, 0, 0].into());
    })
    .await;
    register(&west, "orders", &[]).await;
    let update = async |key: &str| {
        let request = api::UpdateNamespaceRequest {
            namespace: "orders".into(),
            update_info: Some(UpdateNamespaceInfo {
                data: [(key.to_owned(), "off".to_owned())].into(),
                ..UpdateNamespaceInfo::default()
            }),
            ..Default::default()
        };
        let updated = west.workflows().update_namespace(request).await;
        updated.err().map(|status| status.code())
    };
    assert_eq!(update("team").await, None);
    assert_eq!(
        update("meridian.backup").await,
        Some(tonic::Code::PermissionDenied)
    );
    stop([west]).await;
}
