//! Copies one closed run to its namespace's archives. Every step can be repeated.

use std::collections::BTreeSet;

use anyhow::{Context, bail};
use cluster_archive::{ArchivedHistory, Archives, HistoryWriter, Kind, Trigger, VisibilityArchive};
use cluster_core::{BranchToken, MutableState};
use cluster_shard::Shard;
use namespaces::Namespace;
use proto_ids::{EventId, FailoverVersion, RunKey, Timestamp};
use proto_messages::{Wire, attributes};
use schema_store::visibility::VisibilityRecord;

use crate::poll::PAGE_BATCHES;

/// The store limits a read by batches, and a batch can have megabytes. So a history above this size
/// is read in small steps.
const LARGE_HISTORY_BYTES: i64 = 4 << 20;
const LARGE_HISTORY_BATCHES: usize = 2;

/// The part of a closed run's state that archival needs.
pub(super) struct ClosedRun {
    key: RunKey,
    branch: BranchToken,
    version: FailoverVersion,
    close: (EventId, Timestamp),
    /// A cluster may have closed a losing branch under any of these.
    earlier_versions: BTreeSet<FailoverVersion>,
    record: VisibilityRecord,
}

/// An open zombie expires too, but it is a partial copy: the cluster that closed the run archives it.
pub(super) fn is_archivable(ms: &MutableState) -> bool {
    !ms.is_running() && ms.has_worker()
}

impl ClosedRun {
    pub(super) fn of(ms: &MutableState, namespace: &Namespace) -> Option<Self> {
        let version = ms.last_version();
        let items = ms
            .versions
            .histories
            .iter()
            .flat_map(|history| &history.items);
        is_archivable(ms).then(|| Self {
            key: ms.key.clone(),
            branch: ms.versions.current().branch.clone(),
            version,
            close: close_of(ms),
            earlier_versions: items
                .map(|item| item.version)
                .filter(|other| *other < version)
                .collect(),
            record: record_of(ms, namespace),
        })
    }

    /// Approximates the bytes of its history that archiving the run holds in memory.
    pub(super) fn buffered_bytes(&self) -> u32 {
        self.record.history_size.clamp(0, LARGE_HISTORY_BYTES) as u32
    }

    /// Whether the run still ends as it did.
    pub(super) fn is_current(&self, ms: &MutableState) -> bool {
        (self.version, self.close) == (ms.last_version(), close_of(ms))
    }

    /// Returns when the run is durable in every archive that is enabled.
    pub(super) async fn archive(
        &self,
        shard: &Shard,
        archives: &Archives,
        namespace: &Namespace,
        trigger: Trigger,
    ) -> anyhow::Result<()> {
        let histories = archives.for_writing(Kind::History, &namespace.archival)?;
        let history = |version| {
            Some(ArchivedHistory {
                location: histories.as_ref()?,
                run: &self.key,
                version,
            })
        };
        // Verifying needs no local events, which an interrupted deletion may have removed already.
        if let Some(history) = history(self.version)
            && let archived = history.verify().await?
            && archived != Some(self.close)
        {
            if let Some((_, close_time)) = archived {
                let folder = history.set_aside(close_time).await?;
                tracing::warn!(run = %self.key, folder,
                    "replacing an archived history that ends differently; another database may archive here");
            }
            self.copy_events(shard, HistoryWriter::new(history, namespace.name.as_str()))
                .await?;
            if trigger == Trigger::Expired && history.verify().await? != Some(self.close) {
                bail!("the archived history cannot be read back");
            }
        }
        let Some(location) = &archives.for_writing(Kind::Visibility, &namespace.archival)? else {
            return Ok(());
        };
        let visibility = VisibilityArchive {
            location,
            namespace,
        };
        visibility.put(&self.record).await?;
        for version in &self.earlier_versions {
            if let Some(loser) = history(*version)
                && let Some((_, close_time)) = loser.verify().await?
            {
                visibility.delete_loser(&self.record, close_time).await?;
            }
        }
        Ok(())
    }

    async fn copy_events(
        &self,
        shard: &Shard,
        mut writer: HistoryWriter<'_>,
    ) -> anyhow::Result<()> {
        let limit = match self.record.history_size < LARGE_HISTORY_BYTES {
            true => PAGE_BATCHES,
            false => LARGE_HISTORY_BATCHES,
        };
        let (mut next, end) = (EventId::new(1), self.close.0.next());
        while next < end {
            let page = shard
                .history(&self.key, Some(&self.branch), next, end, limit)
                .await?;
            let last = page
                .batches
                .last()
                .with_context(|| format!("event {next} is missing from the database"))?;
            next = last.next;
            for batch in page.batches {
                writer
                    .push(cluster_core::shorten_in_batch(batch.data))
                    .await?;
            }
        }
        Ok(writer.finish().await?)
    }
}

fn close_of(ms: &MutableState) -> (EventId, Timestamp) {
    let info = &ms.execution_info;
    (EventId::new(info.next_event_id.get() - 1), info.close_time)
}

/// Custom search attributes get their public names, because a field can be reused later.
fn record_of(ms: &MutableState, namespace: &Namespace) -> VisibilityRecord {
    let info = &ms.execution_info;
    let mut named = info.search_attributes.clone().unwrap_or_default();
    namespace
        .custom_search_attribute_aliases
        .to_names(&mut named);
    let mut search_attributes = attributes::decode(&named);
    search_attributes.extend(
        ms.listed_attributes()
            .into_iter()
            .filter(|(name, _)| attributes::is_known(name)),
    );
    VisibilityRecord {
        namespace_id: ms.key.namespace_id.clone(),
        workflow_id: ms.key.workflow_id.clone(),
        run_id: ms.key.run_id.clone(),
        workflow_type: ms.start.workflow_type.name.clone(),
        status: info.status.into(),
        start_time: ms.start.start_time,
        execution_time: ms.start.execution_time,
        close_time: info.close_time,
        history_length: info.next_event_id.get() - 1,
        history_size: info.history_size,
        memo: info.memo.as_ref().map(Wire::to_wire).unwrap_or_default(),
        search_attributes,
        ..Default::default()
    }
}
