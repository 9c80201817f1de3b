//! Stops `meridian schema upgrade` from applying a migration that a running host cannot work with.

use std::time::Duration;

use anyhow::Context;
use cluster_membership::HostEntry;
use cluster_runtime::SystemClock;
use proto_ids::{FormatLevel, Timestamp};
use schema_store::cluster::MemberRecord;
use tokio::time::Instant;

use crate::{
    config::NodeConfig,
    datastore::{self, SchemaAction},
};

/// A running host rewrites its row every 5 seconds. A row that stays unchanged for this long
/// belongs to a host that was killed.
const HEARTBEAT_WITHIN: Duration = Duration::from_secs(12);
/// Rows older than this are ignored without waiting. It allows for clock skew.
const ROW_AGE_MAX: Duration = Duration::from_secs(600);

/// Fails if a pending migration needs a higher format level than a running host supports.
pub(crate) async fn check_running_hosts(config: &NodeConfig) -> anyhow::Result<()> {
    // An SQLite upgrade takes the file's lock, which a running server holds.
    if config.membership.alone {
        return Ok(());
    }
    let mut statuses = Vec::new();
    let read = datastore::schema(config, SchemaAction::Status, |status| statuses.push(status));
    read.await.context("read the schema version")?;
    let pending = statuses.iter().filter(|s| s.version < s.latest);
    let needed = pending.filter_map(|s| s.latest_min_format_level).max();
    // A host that announces nothing supports at least the level of the schema that it runs on.
    let assumed = statuses.iter().filter_map(|s| s.min_format_level).max();
    let (Some(needed), Some(assumed)) = (needed, assumed) else {
        return Ok(());
    };
    let before = hosts_below(config, needed, assumed).await?;
    if before.is_empty() {
        return Ok(());
    }
    eprintln!(
        "checking that no host below format level {needed} is running (up to {} s)",
        HEARTBEAT_WITHIN.as_secs()
    );
    let deadline = Instant::now() + HEARTBEAT_WITHIN;
    while Instant::now() < deadline {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let now = hosts_below(config, needed, assumed).await?;
        if let Some((_, host)) = now.iter().find(|host| !before.contains(host)) {
            anyhow::bail!(
                "the schema was not upgraded: the new schema needs format level {needed}, and the \
                 host at {} runs an older release. Stop every host of cluster {} that runs an older \
                 release, then run this command again; see docs/guides/upgrade.md",
                host.member.gossip,
                config.cluster.name
            );
        }
    }
    Ok(())
}

async fn hosts_below(
    config: &NodeConfig,
    needed: FormatLevel,
    assumed: FormatLevel,
) -> anyhow::Result<Vec<(MemberRecord, HostEntry)>> {
    let since = Timestamp::from_nanos(SystemClock::shared().now_nanos()).minus(ROW_AGE_MAX);
    let rows = datastore::members(config).await;
    let mut below = Vec::new();
    for row in rows.context("list the cluster's hosts")? {
        if row.seen_at < since {
            continue;
        }
        let host = HostEntry::from_row(&row)?;
        if host.release.as_ref().map_or(assumed, |r| r.format_level) < needed {
            below.push((row, host));
        }
    }
    Ok(below)
}
