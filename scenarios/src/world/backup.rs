//! The continuous backup of a drill's namespace, in a simulated bucket.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context;
use namespaces_keys::{Backup, BackupSetting};
use proto_failover::meridian::failover::v1::GetStatusRequest;
use proto_messages::temporal::api::{
    namespace::v1::UpdateNamespaceInfo, workflowservice::v1::UpdateNamespaceRequest,
};
use scenarios_load::{client::CALL_TIMEOUT, connect::timed};
use scenarios_sim::Bucket;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::machine::{Machine, only_simulated};
use crate::workload::Side;

pub(crate) const BACKUP_URI: &str = "gs://backups/drill";
/// The shortest that is allowed, so that bases are replaced and objects expire during a drill.
pub(crate) const BACKUP_RETENTION: Duration = Duration::from_secs(60);

const RESTORABLE_WITHIN: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct BackupStorage {
    bucket: Bucket,
    credentials: PathBuf,
}

impl BackupStorage {
    pub(super) async fn start(machine: &Machine, dir: &Path) -> anyhow::Result<Self> {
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
        })
    }

    /// Returns the `archival` section of a server's configuration.
    pub(super) fn configuration(&self) -> Value {
        let provider =
            json!({ "credentialsPath": self.credentials, "endpoint": self.bucket.endpoint() });
        json!({ "history": { "state": "enabled", "provider": { "gstorage": provider } } })
    }

    /// Keeps the backup as it would be if its writer died now, and returns the URI of that snapshot.
    pub(crate) fn snapshot(&self, step: usize) -> String {
        let suffix = format!("-after-step-{}", step + 1);
        self.bucket.copy("drill/", &format!("drill{suffix}/"));
        format!("{BACKUP_URI}{suffix}")
    }
}

/// Enables the backup in the active cluster, and waits until it can restore the empty namespace.
pub(super) async fn enable(active: &Side) -> anyhow::Result<()> {
    let backup = Backup {
        uri: BACKUP_URI.to_owned(),
        retention: BACKUP_RETENTION,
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
    updated.context("cannot enable the backup")?;
    let deadline = Instant::now() + RESTORABLE_WITHIN;
    loop {
        let request = timed(GetStatusRequest::default(), CALL_TIMEOUT);
        let backups = active
            .failover()
            .get_status(request)
            .await?
            .into_inner()
            .backups;
        if backups.iter().any(|backup| backup.is_current) {
            return Ok(());
        }
        anyhow::ensure!(
            Instant::now() < deadline,
            "the backup has not started: {backups:?}"
        );
        sleep(POLL_INTERVAL).await;
    }
}
