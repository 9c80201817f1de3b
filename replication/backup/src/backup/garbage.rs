//! Deletes the objects that the stored manifest no longer needs, a few in each round.

use std::time::Duration;

use cluster_archive::ArchiveError;
use futures::future::try_join_all;
use proto_failover::meridian::backup::v1::LogManifest;
use replication_backup_log::{
    chain::needed_segments,
    names::{self, SegmentName},
};
use tokio::time::Instant;

use super::log::Log;
use crate::error::Result;

/// Far more than a writer appends while another host may still trust an older head.
const MANIFESTS_KEPT: u64 = 1_000;
const COLLECT_EVERY: Duration = Duration::from_secs(3_600);
/// The objects that a round deletes, so that it does not delay the next one.
const DELETIONS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Garbage {
    /// When the last collection began, and what had expired by then.
    collected: Option<(Instant, Expired)>,
    /// What it has yet to list, from the last to the first.
    ranges: Vec<NameRange>,
    /// Listed, and not yet deleted.
    names: Vec<String>,
    is_retained: bool,
}

#[derive(PartialEq, Eq)]
struct Expired {
    /// With the id of its chain.
    first_kept_segments: Vec<(String, u64)>,
    last_chain_id: Option<String>,
}

/// The names with a prefix between two others.
struct NameRange {
    prefix: String,
    after: Option<String>,
    before: Option<String>,
    /// The chain that is gone if the range is empty.
    chain_id: Option<String>,
}

impl Garbage {
    /// Whether the storage has refused the last deletion.
    pub fn is_retained(&self) -> bool {
        self.is_retained
    }

    /// Continues the collection, or begins one that is due. Returns an expired chain that has no
    /// objects left. After an error, the next round continues.
    pub async fn delete_some(&mut self, log: &mut Log) -> Result<Option<String>> {
        if self.names.is_empty() && self.ranges.is_empty() {
            self.begin_if_due(&log.catalog.manifest);
        }
        if self.names.is_empty() {
            return self.list(log).await;
        }
        let names = &self.names[self.names.len().saturating_sub(DELETIONS_MAX)..];
        try_join_all(names.iter().map(|name| log.objects.store.delete(name))).await?;
        self.names.truncate(self.names.len() - names.len());
        Ok(None)
    }

    fn begin_if_due(&mut self, manifest: &LogManifest) {
        if manifest.chains.last().is_none_or(|it| it.bases.is_empty()) {
            return;
        }
        let chains = manifest.chains.iter();
        let first_kept = chains.map(|it| (it.chain_id.clone(), needed_segments(it).start));
        let expired = Expired {
            first_kept_segments: first_kept.filter(|(_, first)| 0 < *first).collect(),
            last_chain_id: manifest.expired_chain_ids.last().cloned(),
        };
        let is_recent = |(at, last): &(Instant, Expired)| {
            at.elapsed() < COLLECT_EVERY && (self.is_retained || *last == expired)
        };
        if self.collected.as_ref().is_some_and(is_recent) {
            return;
        }
        if MANIFESTS_KEPT < manifest.number {
            self.ranges.push(NameRange {
                after: Some(names::manifest(manifest.number - MANIFESTS_KEPT + 1)),
                ..NameRange::all(names::LOG.to_owned())
            });
        }
        for (id, first_kept) in &expired.first_kept_segments {
            self.ranges.push(NameRange {
                before: Some(names::segments_from(id, *first_kept)),
                ..NameRange::all(format!("{id}/"))
            });
        }
        for id in &manifest.expired_chain_ids {
            self.ranges.push(NameRange {
                chain_id: Some(id.clone()),
                ..NameRange::all(format!("{id}/"))
            });
            // It goes first, or the chain would return once the manifest no longer names it.
            (self.ranges).push(NameRange::all(format!("{}{id}.", names::CHAINS)));
        }
        self.collected = Some((Instant::now(), expired));
    }

    /// Lists the next page, and deletes one of its objects to see whether the storage allows that.
    async fn list(&mut self, log: &mut Log) -> Result<Option<String>> {
        let Some(range) = self.ranges.last_mut() else {
            return Ok(None);
        };
        let store = log.objects.store.clone();
        let page = store.page(&range.prefix, range.after.as_deref()).await?;
        let mut names = page.names;
        names.retain(|name| range.contains(name));
        let Some(tried) = names.pop() else {
            return Ok(self.ranges.pop().and_then(|range| range.chain_id));
        };
        // A writer that has been replaced must not expire anything.
        log.check_newest(log.catalog.manifest.number).await?;
        self.is_retained = match store.delete(&tried).await {
            Err(ArchiveError::Forbidden(_)) => true,
            Err(error) => return Err(error.into()),
            Ok(()) => store.exists(&tried).await?,
        };
        if self.is_retained {
            self.ranges.clear();
            return Ok(None);
        }
        if !page.is_truncated && range.chain_id.is_none() {
            self.ranges.pop();
        }
        self.names = names;
        Ok(None)
    }
}

impl NameRange {
    fn all(prefix: String) -> Self {
        Self {
            prefix,
            after: None,
            before: None,
            chain_id: None,
        }
    }

    /// An operator's own files in these folders stay.
    fn contains(&self, name: &str) -> bool {
        let is_own = name.starts_with(names::CHAINS)
            || names::parse_manifest(name).is_some()
            || SegmentName::parse(name).is_some();
        is_own && self.before.as_deref().is_none_or(|before| name < before)
    }
}
