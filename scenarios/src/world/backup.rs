//! The continuous backup of a drill's namespace, in a simulated bucket.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context;
use cluster_runtime::Random;
use namespaces_keys::{Backup, BackupSetting};
use proto_failover::meridian::{
    backup::v1::{BackupControl, BackupStatus, ControlBackupRequest},
    failover::v1::GetStatusRequest,
};
use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo, workflowservice::v1::UpdateNamespaceRequest,
};
use scenarios_load::{client::CALL_TIMEOUT, connect::timed};
use scenarios_sim::Bucket;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::machine::{Machine, only_simulated};
use crate::{definition, workload::Side};

pub(crate) const BACKUP_URI: &str = "gs://backups/drill";
/// The shortest that is allowed, so that bases are replaced and objects expire during a drill.
pub(crate) const BACKUP_RETENTION: Duration = Duration::from_secs(60);

const RESTORABLE_WITHIN: Duration = Duration::from_secs(120);
/// A standby continues a chain once that reaches 10 s past its first poll.
const STANDBY_READY_AFTER: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct BackupStorage {
    bucket: Bucket,
    credentials: PathBuf,
    /// What a copy of a cluster is made from, and where its files go.
    pub(super) world: definition::World,
    pub(super) dir: PathBuf,
}

impl BackupStorage {
    pub(super) async fn start(
        machine: &Machine,
        world: &definition::World,
        dir: &Path,
    ) -> anyhow::Result<Self> {
        let simulation = machine
            .simulation()
            .ok_or_else(|| only_simulated("world.backup"))?;
        let bucket = simulation.bucket().await?;
        let credentials = dir.join("bucket-credentials.json");
        std::fs::write(&credentials, bucket.credentials().to_string())
            .with_context(|| format!("cannot write {}", credentials.display()))?;
        Ok(Self {
            bucket,
            credentials,
            world: world.clone(),
            dir: dir.to_owned(),
        })
    }

    /// Returns the `archival` section of a server's configuration.
    pub(super) fn configuration(&self) -> Value {
        let provider =
            json!({ "credentialsPath": self.credentials, "endpoint": self.bucket.endpoint() });
        json!({ "history": { "state": "enabled", "provider": { "gstorage": provider } } })
    }

    pub(super) fn port(&self) -> u16 {
        self.bucket.port()
    }

    /// Deletes a share of the objects, and the newest segment. Returns their number.
    pub(crate) fn lose(&self, share: f64, chance: &Random) -> usize {
        let mut newest = String::new();
        let count = self.bucket.lose(|key| {
            let is_own = key.starts_with("drill/");
            if is_own && key.ends_with(".runs") {
                key.clone_into(&mut newest);
            }
            is_own && chance.part() < share
        });
        count + self.bucket.lose(|key| key == newest)
    }

    /// Keeps the backup as it would be if its writer died now, and returns the URI of that snapshot.
    pub(crate) fn snapshot(&self, step: usize) -> String {
        let suffix = format!("-after-step-{}", step + 1);
        self.bucket.copy("drill/", &format!("drill{suffix}/"));
        format!("{BACKUP_URI}{suffix}")
    }
}

/// Enables the backup in the active cluster, and waits until a standby could continue it.
pub(super) async fn enable(active: &Side) -> anyhow::Result<()> {
    set_retention(active, BACKUP_RETENTION).await?;
    until_current(std::slice::from_ref(active)).await?;
    sleep(STANDBY_READY_AFTER).await;
    Ok(())
}

pub(crate) async fn set_retention(active: &Side, retention: Duration) -> anyhow::Result<()> {
    let backup = Backup {
        uri: BACKUP_URI.to_owned(),
        retention,
    };
    let request = UpdateNamespaceRequest {
        namespace: active.namespace(),
        update_info: Some(UpdateNamespaceInfo {
            data: BackupSetting::On(backup).to_data(),
            ..UpdateNamespaceInfo::default()
        }),
        ..UpdateNamespaceRequest::default()
    };
    let updated = active
        .api()
        .update_namespace(timed(request, CALL_TIMEOUT))
        .await;
    updated.map(drop).context("cannot enable the backup")
}

pub(crate) async fn status(side: &Side) -> anyhow::Result<BackupStatus> {
    let request = timed(GetStatusRequest::default(), CALL_TIMEOUT);
    let mut backups = side
        .failover()
        .get_status(request)
        .await?
        .into_inner()
        .backups;
    backups.pop().context("the namespace has no backup")
}

/// Waits until the backup has every change up to now, and returns the active cluster.
pub(crate) async fn until_current(sides: &[Side]) -> anyhow::Result<&Side> {
    let deadline = Instant::now() + RESTORABLE_WITHIN;
    loop {
        let flush = async {
            let active = active_of(sides).await?;
            control(active, BackupControl::Flush).await?;
            anyhow::ensure!(status(active).await?.is_current, "it is behind");
            Ok(active)
        };
        match flush.await {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            result => return result.context("the backup does not reach the present"),
        }
    }
}

/// Does what an operator does if the active cluster's status asks for it.
pub(crate) async fn declare_successor(sides: &[Side]) -> anyhow::Result<()> {
    let active = active_of(sides).await?;
    control(active, BackupControl::Displace).await
}

async fn active_of(sides: &[Side]) -> anyhow::Result<&Side> {
    let side = sides.last().context("the drill has no cluster")?;
    let replication = side.client.namespace_required().await?.replication_config;
    let name = replication.unwrap_or_default().active_cluster_name;
    let active = sides.iter().find(|side| side.cluster == name);
    active.with_context(|| format!("the active cluster {name} is gone"))
}

async fn control(active: &Side, control: BackupControl) -> anyhow::Result<()> {
    let request = ControlBackupRequest {
        namespace: active.namespace(),
        control: control.into(),
    };
    let request = timed(request, RESTORABLE_WITHIN);
    active.backups().control_backup(request).await?;
    Ok(())
}
