//! Keeps a host's directory current, and stops the host if its database was replaced.

use std::{sync::Arc, time::Duration};

use cluster_runtime::{Beat, Key, Settings, TaskKind, Tasks};

use super::{ClusterInfo, Clusters, read};
use crate::{error::Refusal, rules};

/// How often rows are read.
pub(crate) static REFRESH_INTERVAL: Key<Duration> = Key::new(
    "system.clusterMetadataRefreshInterval",
    Duration::from_secs(10),
    "How often each host reloads the list of clusters. 0 means the default.",
)
.default_if_zero();

const TASK: &str = "cluster-refresh";
const DATABASE_REPLACED: &str = "the database is not the one on which this process has started; \
                                 if you have replaced it, restart the process";

/// Whose rows a refresh has read.
enum Database {
    Own,
    /// It was emptied or exchanged while this process ran.
    Replaced,
}

impl Clusters {
    /// Reads the rows now.
    pub async fn refresh(&self) -> Result<(), Refusal> {
        match self.reload().await? {
            Database::Own => Ok(()),
            Database::Replaced => Err(Refusal::Precondition(DATABASE_REPLACED.to_owned())),
        }
    }

    pub(super) fn keep_fresh(&self, settings: Settings, tasks: &Tasks) {
        let clusters = self.clone();
        let group = tasks.clone();
        tasks.spawn_restarting(TaskKind::Background, TASK, move || {
            let (clusters, settings, group) = (clusters.clone(), settings.clone(), group.clone());
            async move {
                let beat = group.beat();
                clusters.refresh_until_replaced(&settings, beat).await;
                // The host would otherwise present the former database's id, which peers reject as
                // stale. Only a restart drops that id and the caches that belong to it.
                group.fail(TaskKind::Background, TASK, DATABASE_REPLACED);
            }
        });
    }

    async fn refresh_until_replaced(&self, settings: &Settings, beat: Beat) {
        loop {
            let interval = settings.get(&REFRESH_INTERVAL);
            beat.sleep(interval).await;
            loop {
                match self.reload().await {
                    Ok(Database::Own) => break,
                    Ok(Database::Replaced) => return,
                    Err(error) => {
                        tracing::warn!(error = %error, cause = ?std::error::Error::source(&error),
                            "cannot read the cluster metadata; using cached data");
                        tokio::time::sleep(interval / 2).await;
                    }
                }
            }
        }
    }

    /// Publishes the rows, unless they are of another database.
    async fn reload(&self) -> Result<Database, Refusal> {
        let Some(store) = &self.0.store else {
            return Ok(Database::Own);
        };
        let known = self.current();
        let directory = read(known.name.clone(), store.as_ref()).await?;
        // A rollback changes the id too, but running hosts recover from that.
        let is_own = |stored: &Arc<ClusterInfo>| {
            stored.cluster_id == known.cluster_id
                || stored.rollback.is_some()
                || known.rollback.is_some()
        };
        let stored = directory.topology.clusters.get(&known.name);
        if !stored.is_some_and(is_own) {
            return Ok(Database::Replaced);
        }
        if let Some(keys) = directory.keys_of(&known.name) {
            self.0.keys.send_replace(keys);
        }
        rules::check_directory(&directory.topology)?;
        self.publish(directory.topology);
        Ok(Database::Own)
    }
}
