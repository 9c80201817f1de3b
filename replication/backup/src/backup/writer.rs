//! Extends a chain, round by round: with the runs that have changed, and with a base that is due.
//!
//! A round stores its segments, then the manifest that names them, and only the next round lets the
//! shards trim their logs. All of a writer's state is in the manifest, so any host can continue.

use std::{collections::BTreeMap, time::Duration};

use namespaces::{Backup, Namespace};
use proto_failover::meridian::backup::v1::{
    Base, Failover, Manifest, Part, ScanPosition, Segment, SettingsReference,
};
use proto_ids::{
    NamespaceId, Timestamp,
    maps::{HashMap, HashSet},
    mutant::{self, Mutant},
};
use proto_messages::time::duration_from_proto;
use proto_replication::meridian::replication::v1::{
    ExportRunsRequest, ExportedRun, HistoryEnd, RecordKind, RunRecord, RunToExport, ShardChanges,
    ShardRunKey,
};
use tokio::time::Instant;

use super::{
    buffer::{SegmentBuffer, key_of},
    changes,
    retention::{self, Garbage},
};
use crate::{
    deps::BackupDeps,
    error::{Error, Result},
    scan::{self, Export},
    storage::{Catalog, Objects, Restorable, SegmentName, end_segment},
    times,
};

/// An event gets its time before its commit, and enters the change log after it.
const COMMIT_MARGIN: Duration = Duration::from_secs(2);
/// How long a round scans, before it returns to the changes.
const SCAN_FOR: Duration = Duration::from_secs(3);
/// The open runs whose last stored event is remembered. Any other run is stored whole when it changes.
const KNOWN_RUNS_MAX: usize = 100_000;

pub(super) struct Writer {
    deps: BackupDeps,
    uri: String,
    objects: Objects,
    /// Part of the name of every object that this writer creates.
    id: String,
    chain: Manifest,
    catalog: Catalog,
    buffer: SegmentBuffer,
    /// How far the segments since the last base have each run, by workflow id and run id.
    known: HashMap<(String, String), HistoryEnd>,
    /// The version of the namespace's row whose settings were stored last.
    settings_version: Option<i64>,
    garbage: Garbage,
    /// The first segment that the last collection of garbage has kept.
    collected_before: Option<u64>,
}

#[derive(Default)]
pub(super) struct Round {
    /// Why a shard is behind. The others have advanced.
    pub error: Option<Error>,
    pub has_more: bool,
}

impl Writer {
    /// Continues this cluster's last chain if it still suits the namespace, or starts a new one.
    pub async fn open(deps: &BackupDeps, namespace: &Namespace, backup: &Backup) -> Result<Self> {
        let objects = Objects::open(deps, &backup.uri)?;
        let mut catalog = Catalog::read(&objects).await?;
        catalog.check_owner(&namespace.id)?;
        let last = catalog.chains.iter().rfind(|chain| {
            chain.cluster == deps.clusters.current_name().as_str()
                && chain.failover_version == namespace.failover_version.get()
                && chain.positions.len() == deps.shards.shard_count() as usize
        });
        let chain = match last.filter(|chain| can_continue(chain, namespace)) {
            Some(chain) => chain.clone(),
            None => new_chain(deps, namespace)?,
        };
        // Of two concurrent writers, at most one has seen the other's manifest before writing its
        // own. So they cannot delete each other's.
        let replaced = catalog.manifests.remove(&chain.chain_id);
        let mut writer = Self {
            deps: deps.clone(),
            uri: backup.uri.clone(),
            objects,
            id: deps.random_id(),
            chain,
            catalog,
            buffer: SegmentBuffer::default(),
            known: HashMap::default(),
            settings_version: None,
            garbage: Garbage::default(),
            collected_before: None,
        };
        writer.put_manifest().await?;
        for name in replaced.unwrap_or_default() {
            if let Err(error) = writer.objects.store.delete(&name).await {
                tracing::debug!(name, %error, "cannot delete a replaced manifest");
            }
        }
        Ok(writer)
    }

    pub fn is_for(&self, namespace: &Namespace, backup: &Backup) -> bool {
        self.uri == backup.uri && can_continue(&self.chain, namespace)
    }

    pub fn restorable(&self) -> Option<Restorable> {
        self.catalog.restorable()
    }

    /// Runs one round. After an error, the writer must be dropped.
    pub async fn round(&mut self, namespace: &Namespace, backup: &Backup) -> Result<Round> {
        let polled_at = self.deps.now();
        let positions = &self.chain.positions;
        let polled = changes::poll(&self.deps, namespace.id.as_str(), positions).await;
        if (polled.iter())
            .any(|(index, found)| found.is_lost && changes::is_set(&positions[*index]))
        {
            return self.restart(namespace, backup).await;
        }
        if !namespace.is_deleted() {
            self.begin_base_if_due(backup);
            if self.settings_version != Some(namespace.notification_version) {
                self.settings_version = Some(namespace.notification_version);
                self.buffer.settings = Some(namespace.copied_settings());
            }
        }
        let mut round = Round {
            error: None,
            has_more: polled.values().any(|found| found.more),
        };
        let unread_age = self.store_changes(&polled, &mut round).await?;
        // A run that changes during the scan must be in a log that the chain reads.
        if self.chain.positions.iter().all(changes::is_set) {
            self.scan(&namespace.id, &mut round).await?;
        }
        self.seal().await?;
        if let Some(unread_age) = unread_age {
            let mut complete = polled_at.minus(unread_age + COMMIT_MARGIN);
            if mutant::is(Mutant::BackupIgnoresUnread) {
                complete = polled_at;
            }
            self.advance_to(complete.min(namespace.deletion.map_or(Timestamp::MAX, |d| d.since)));
        }
        let first_segment = retention::trim(&mut self.chain, polled_at.minus(backup.retention));
        self.put_manifest().await?;
        if let Err(error) = self.expire(first_segment).await {
            tracing::warn!(namespace = %namespace.name, %error, "cannot delete expired objects of a backup");
        }
        Ok(round)
    }

    /// A shard has lost changes that the chain has not read, and deletions may be among them. Only a
    /// new chain can tell which runs exist.
    async fn restart(&mut self, namespace: &Namespace, backup: &Backup) -> Result<Round> {
        tracing::info!(namespace = %namespace.name,
            "a shard's change log does not reach back to the backup; storing all runs again");
        self.chain = new_chain(&self.deps, namespace)?;
        self.put_manifest().await?;
        *self = Self::open(&self.deps, namespace, backup).await?;
        Ok(Round {
            error: None,
            has_more: true,
        })
    }

    fn begin_base_if_due(&mut self, backup: &Backup) {
        if retention::needs_base(&self.chain, backup.retention, self.deps.now()) {
            self.chain.bases.push(Base {
                first_segment: end_segment(&self.chain.parts),
                end_time: None,
            });
            self.chain.scan = Some(ScanPosition::default());
            // A restore from this base reads no earlier segment.
            self.known.clear();
            self.settings_version = None;
        }
    }

    /// Buffers the changed runs, and advances the positions of the shards that have exported them.
    /// Returns the age of the oldest unread change, if every shard has advanced.
    async fn store_changes(
        &mut self,
        polled: &BTreeMap<usize, ShardChanges>,
        round: &mut Round,
    ) -> Result<Option<Duration>> {
        let mut failed = HashSet::default();
        let requests = polled
            .iter()
            .map(|(index, found)| self.request(*index, found));
        let mut export = Export::from_iter(requests);
        while !export.is_done() {
            for (shard_id, runs) in export.next_wave(&self.deps).await {
                match runs {
                    Ok(runs) => self.add_changed(runs).await?,
                    Err(error) => {
                        failed.insert(shard_id as usize - 1);
                        round.error = Some(error);
                    }
                }
            }
        }
        let mut unread_age = Duration::ZERO;
        for (index, found) in polled.iter().filter(|(index, _)| !failed.contains(*index)) {
            // A replaced run is deleted and created again, and then its export is the newer fact.
            for key in found
                .deleted_runs
                .iter()
                .filter(|key| !found.runs.contains(key))
            {
                self.add(removal(key), None).await?;
            }
            self.chain.positions[*index] = found.position.unwrap_or_default();
            unread_age = unread_age.max(duration_from_proto(found.unread_age.as_ref()));
        }
        if let Some(index) = (0..self.chain.positions.len()).find(|i| !polled.contains_key(i)) {
            let text = format!("shard {} has not reported its changes", index + 1);
            round.error = Some(Error::Unavailable(text));
        }
        Ok(round.error.is_none().then_some(unread_age))
    }

    fn request(&self, index: usize, found: &ShardChanges) -> ExportRunsRequest {
        let mut seen = HashSet::default();
        let runs = found.runs.iter().filter_map(|key| {
            let run = (key.workflow_id.clone(), key.run_id.clone());
            let known = self.known.get(&run).cloned();
            seen.insert(run).then(|| RunToExport {
                key: Some(key.clone()),
                known,
            })
        });
        ExportRunsRequest {
            shard_id: index as i32 + 1,
            runs: runs.collect(),
            omit_closed_by: None,
            is_background: false,
        }
    }

    async fn add_changed(&mut self, runs: Vec<ExportedRun>) -> Result<()> {
        for ExportedRun { record, end } in runs {
            let Some(mut record) = record else { continue };
            if record.kind() == RecordKind::Removed {
                record.set_kind(RecordKind::RemovedUnread);
            }
            self.add(record, end).await?;
        }
        Ok(())
    }

    /// Continues the scan of an unfinished base for a while.
    async fn scan(&mut self, namespace_id: &NamespaceId, round: &mut Round) -> Result<()> {
        let began = Instant::now();
        while let Some(mut position) = self.chain.scan.clone() {
            if SCAN_FOR <= began.elapsed() {
                round.has_more = true;
                break;
            }
            let page = scan::next_keys(&self.deps, namespace_id, &mut position, scan::PAGE_RUNS);
            let Ok(page) = page.await.map_err(|error| round.error = Some(error)) else {
                break;
            };
            if page.is_empty() {
                self.chain.scan = None;
                let end = Timestamp::from_millis(self.deps.now().millis() + 1);
                if let Some(base) = self.chain.bases.last_mut() {
                    base.end_time = times::to_wire(end);
                }
                break;
            }
            let mut export = Export::in_background(page, None);
            while !export.is_done() {
                for (_, runs) in export.next_wave(&self.deps).await {
                    let Ok(runs) = runs.map_err(|error| round.error = Some(error)) else {
                        return Ok(());
                    };
                    for record in runs.into_iter().filter_map(|run| run.record) {
                        self.add(record, None).await?;
                    }
                }
            }
            self.chain.scan = Some(position);
        }
        Ok(())
    }

    /// Adds a record to the next segment. With `end`, the run's next record starts there.
    async fn add(&mut self, record: RunRecord, end: Option<HistoryEnd>) -> Result<()> {
        if !self.buffer.has_room_for(&record) {
            self.seal().await?;
        }
        self.known.remove(&key_of(&record));
        if let Some(end) = end.filter(|_| self.known.len() < KNOWN_RUNS_MAX) {
            self.known.insert(key_of(&record), end);
        }
        self.buffer.push(record);
        Ok(())
    }

    /// Stores the buffered records as a segment. It belongs to the chain with the next manifest.
    async fn seal(&mut self) -> Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let buffer = std::mem::take(&mut self.buffer);
        let name = SegmentName {
            chain_id: self.chain.chain_id.clone(),
            number: end_segment(&self.chain.parts),
            writer_id: self.id.clone(),
        };
        let segment = Segment {
            changes_after: self.chain.complete_time,
            read_time: times::to_wire(self.deps.now()),
            records: buffer.records,
            settings: buffer.settings,
        };
        self.objects.put_segment(&name, &segment).await?;
        if segment.settings.is_some() {
            self.chain.settings.push(SettingsReference {
                segment: name.number,
                time: segment.read_time,
            });
        }
        self.chain.parts.pop_if(|part| part.writer_id == self.id);
        self.chain.parts.push(Part {
            writer_id: name.writer_id,
            end_segment: name.number + 1,
        });
        Ok(())
    }

    fn advance_to(&mut self, complete: Timestamp) {
        // Whole milliseconds, so that a time that a command has printed can be restored.
        let complete = Timestamp::from_millis(complete.millis());
        if times::from_wire(self.chain.complete_time) < complete {
            self.chain.complete_time = times::to_wire(complete);
        }
    }

    async fn put_manifest(&mut self) -> Result<()> {
        self.objects.put_manifest(&self.chain, &self.id).await?;
        self.catalog.add(self.chain.clone());
        Ok(())
    }

    async fn expire(&mut self, first_segment: Option<u64>) -> Result<()> {
        if let Some(first) = first_segment
            && self.collected_before.replace(first) != Some(first)
        {
            let (objects, catalog) = (&self.objects, &mut self.catalog);
            let collect = self.garbage.collect(objects, catalog, &self.chain, first);
            collect.await?;
        }
        self.garbage.delete_some(&self.objects).await
    }
}

/// A deleted namespace cannot start a chain, so its partial chain has to reach the deletion.
fn can_continue(chain: &Manifest, namespace: &Namespace) -> bool {
    chain.failover_version == namespace.failover_version.get()
        && (chain.is_partial == namespace.is_partial() || namespace.is_deleted())
}

fn new_chain(deps: &BackupDeps, namespace: &Namespace) -> Result<Manifest> {
    if namespace.is_deleted() {
        let text = "the namespace was deleted before its backup had all runs";
        return Err(Error::Refused(text.to_owned()));
    }
    let now = deps.now();
    let failovers = namespace
        .failover_history
        .iter()
        .map(|(time, version)| Failover {
            version: version.get(),
            time: times::to_wire(*time),
        });
    Ok(Manifest {
        namespace_id: namespace.id.to_string(),
        namespace: namespace.name.to_string(),
        cluster: deps.clusters.current_name().to_string(),
        failover_version: namespace.failover_version.get(),
        chain_id: format!("{}-{}", now.millis(), deps.random_id()),
        start_time: times::to_wire(now),
        positions: vec![Default::default(); deps.shards.shard_count() as usize],
        failovers: failovers.collect(),
        is_partial: namespace.is_partial(),
        ..Manifest::default()
    })
}

fn removal(key: &ShardRunKey) -> RunRecord {
    RunRecord {
        workflow_id: key.workflow_id.clone(),
        run_id: key.run_id.clone(),
        kind: RecordKind::Removed.into(),
        ..RunRecord::default()
    }
}
