//! Confirms that no process of a cluster uses its database.
//!
//! A recent membership row does not show a running process: a new backup has such rows, and a killed
//! process leaves one. Only a running process renews its row.

use std::time::Duration;

use anyhow::{Context, ensure};
use proto_ids::Timestamp;
use schema_store::cluster::ClusterStore;
use tokio::time::{Instant, sleep};

/// A process that has not renewed its row for this long has stopped.
const SILENCE: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Waits until every row has been silent for a minute. Fails as soon as one is renewed or added.
pub(crate) async fn confirm(store: &dyn ClusterStore, now: Timestamp) -> anyhow::Result<()> {
    let read = async || {
        let rows = store.member_list(now.minus(SILENCE)).await;
        rows.context("cannot read the cluster membership")
    };
    let first = read().await?;
    let Some(newest) = first.iter().map(|row| row.seen_at).max() else {
        return Ok(());
    };
    let left = SILENCE.saturating_sub(now.since(newest));
    eprintln!(
        "the database was in use less than a minute ago; waiting {} s to confirm that every process has stopped",
        left.as_secs()
    );
    let deadline = Instant::now() + left;
    while Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        ensure!(
            read().await?.iter().all(|row| first.contains(row)),
            "a process of the cluster is running on this database: stop them all, then retry"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use schema_store::{cluster::MemberRecord, memory::MemoryStore};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_renewed_row_is_a_running_process() {
        let store = MemoryStore::new().store().cluster;
        let put = async |seen_at| {
            let row = MemberRecord {
                id: "host".into(),
                data: Default::default(),
                seen_at,
            };
            store.member_put(row).await.unwrap();
        };
        let now = Timestamp::from_millis(1_000_000);
        put(now.minus(Duration::from_secs(5))).await;
        confirm(store.as_ref(), now).await.unwrap();

        let late_renewal = async {
            sleep(Duration::from_secs(54)).await;
            put(now).await;
        };
        let (confirmed, ()) = tokio::join!(confirm(store.as_ref(), now), late_renewal);
        assert!(confirmed.unwrap_err().to_string().contains("is running"));
    }
}
