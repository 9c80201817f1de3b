//! Extends a chain with segments: the runs that have changed, and a base that has begun.
//!
//! Any call can be repeated after an error. A position advances only after its changes are buffered,
//! and a segment that the storage has not confirmed is sent again with the same bytes.

use std::{collections::BTreeMap, time::Duration};

use cluster_archive::Created;
use namespaces::{FINAL_BACKUP_WITHIN, Namespace};
use proto_failover::meridian::backup::v1::{Base, Part, ScanPosition, Segment, SettingsReference};
use proto_ids::{
    NamespaceId, Timestamp,
    maps::{HashMap, HashSet},
    mutant::{self, Mutant},
};
use proto_messages::time::duration_from_proto;
use proto_replication::meridian::replication::v1::{
    ChangeLogPosition, ExportRunsRequest, ExportedRun, HistoryEnd, RecordKind, RunRecord,
    RunToExport, ShardChanges, ShardRunKey,
};
use replication_backup_log::{
    Objects, Sealed,
    chain::{Chain, end_segment},
    names::SegmentName,
    times,
};
use tokio::time::Instant;

use super::{
    buffer::{SegmentBuffer, key_of},
    changes,
    log::Log,
};
use crate::{
    deps::BackupDeps,
    error::{Error, Result},
    scan::{self, Export},
};

/// An event gets its time before its commit, and enters the change log after it.
const COMMIT_MARGIN: Duration = Duration::from_secs(2);
/// How long a round scans, before it returns to the changes.
const SCAN_FOR: Duration = Duration::from_secs(3);
/// The open runs whose last stored event is remembered. Any other run is stored whole when it changes.
const KNOWN_RUNS_MAX: usize = 100_000;

pub(super) struct Recorder {
    /// It names only segments that are stored. They belong to the backup with the next manifest.
    pub chain: Chain,
    /// The changes up to here are stored, or wait in `buffer` or `unsent`.
    pub positions: Vec<ChangeLogPosition>,
    deps: BackupDeps,
    objects: Objects,
    /// Part of the name of every object that it creates.
    id: String,
    buffer: SegmentBuffer,
    unsent: Option<UnsentSegment>,
    /// How far the segments since the last base have each run, by workflow id and run id.
    known: HashMap<(String, String), HistoryEnd>,
    /// The version of the namespace's row whose settings were stored last.
    settings_version: Option<i64>,
    /// Whether it is still reading changes that the previous writer may have stored.
    overlaps: bool,
}

struct UnsentSegment {
    objects: [Sealed; 2],
    settings: Option<SettingsReference>,
}

#[derive(Default)]
pub(super) struct Round {
    /// Why a shard is behind. The others have advanced.
    pub error: Option<Error>,
    pub has_more: bool,
    /// A shard no longer has changes that the chain is missing. Nothing was stored.
    pub has_lost_changes: bool,
}

impl Recorder {
    pub fn new(log: &Log, chain: Chain, positions: Vec<ChangeLogPosition>, overlaps: bool) -> Self {
        Self {
            chain,
            positions,
            deps: log.deps.clone(),
            objects: log.objects.clone(),
            id: log.deps.random_id(),
            buffer: SegmentBuffer::default(),
            unsent: None,
            known: HashMap::default(),
            settings_version: None,
            overlaps,
        }
    }

    /// Starts a base, in place of an unfinished one.
    pub async fn begin_base(&mut self) -> Result<()> {
        // A record that continues an earlier one must not be among the segments of the new base.
        self.seal().await?;
        let unfinished = self.chain.bases.pop_if(|base| base.end_time.is_none());
        if let Some((earlier, unfinished)) = self.chain.bases.last_mut().zip(unfinished) {
            earlier.stored_bytes += unfinished.stored_bytes;
        }
        self.chain.bases.push(Base {
            first_segment: end_segment(&self.chain.parts),
            changes_after: self.chain.complete_time,
            ..Base::default()
        });
        self.chain.scan = Some(ScanPosition::default());
        // A restore from this base reads no earlier segment.
        self.known.clear();
        self.settings_version = None;
        Ok(())
    }

    /// Stores the new changes, and continues the base. `stored` are the positions in the database.
    pub async fn round(
        &mut self,
        namespace: &Namespace,
        stored: &[ChangeLogPosition],
    ) -> Result<Round> {
        self.seal().await?;
        let polled_at = self.deps.now();
        let polled = changes::poll(&self.deps, &namespace.id, &self.positions, stored).await;
        let mut round = Round {
            error: None,
            has_more: polled.values().any(|found| found.more),
            has_lost_changes: (polled.iter())
                .any(|(index, found)| found.is_lost && changes::is_set(&self.positions[*index])),
        };
        if round.has_lost_changes {
            return Ok(round);
        }
        let version = Some(namespace.notification_version);
        if !namespace.is_deleted() && self.settings_version != version {
            self.settings_version = version;
            self.buffer.settings = Some(namespace.copied_settings());
            // A restore reads them before it responds, so they must not share a large segment.
            self.seal().await?;
        }
        let unread_age = self.store_changes(&polled, &mut round).await?;
        self.overlaps &= round.has_more || round.error.is_some();
        // A run that changes during the scan must be in a log that the chain reads.
        if self.positions.iter().all(changes::is_set) {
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
        Ok(round)
    }

    /// Whether a changed run that is gone was stored by the previous writer. A deletion waits for
    /// the backup, and none has given up unless the chain is that far behind.
    fn is_catching_up(&self) -> bool {
        let lag = (self.deps.now()).since(times::from_wire(self.chain.complete_time));
        self.overlaps && lag < FINAL_BACKUP_WITHIN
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
            self.positions[*index] = found.position.unwrap_or_default();
            unread_age = unread_age.max(duration_from_proto(found.unread_age.as_ref()));
        }
        if let Some(index) = (0..self.positions.len()).find(|i| !polled.contains_key(i)) {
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
            if record.kind() == RecordKind::Removed && !self.is_catching_up() {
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
                let end = times::millisecond_after(self.deps.now());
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

    /// Stores the buffered records as a segment.
    async fn seal(&mut self) -> Result<()> {
        self.send().await?;
        if self.buffer.is_empty() {
            return Ok(());
        }
        let name = SegmentName {
            chain_id: self.chain.chain_id.clone(),
            number: end_segment(&self.chain.parts),
            writer_id: self.id.clone(),
        };
        let segment = Segment {
            changes_after: self.chain.complete_time,
            read_time: times::to_wire(self.deps.now()),
            records: self.buffer.records.clone(),
            settings: self.buffer.settings.clone(),
        };
        self.unsent = Some(UnsentSegment {
            objects: self.objects.seal_segment(&name, &segment).await?,
            settings: segment.settings.map(|_| SettingsReference {
                segment: name.number,
                time: segment.read_time,
            }),
        });
        self.buffer = SegmentBuffer::default();
        self.send().await
    }

    async fn send(&mut self) -> Result<()> {
        let Some(UnsentSegment { objects, settings }) = &self.unsent else {
            return Ok(());
        };
        for object in objects {
            // The name has this writer's id. Other bytes are an erasure's, after a lost response.
            let (Created::Own | Created::Other) = self.objects.create(object).await?;
        }
        let part = Part {
            writer_id: self.id.clone(),
            end_segment: end_segment(&self.chain.parts) + 1,
            key_id: objects[0].key_id.clone().unwrap_or_default(),
        };
        let is_same =
            |last: &mut Part| last.writer_id == part.writer_id && last.key_id == part.key_id;
        self.chain.parts.pop_if(is_same);
        self.chain.parts.push(part);
        self.chain.settings.extend(*settings);
        if let Some(base) = self.chain.bases.last_mut() {
            base.stored_bytes += objects.iter().map(Sealed::stored_bytes).sum::<u64>();
        }
        self.unsent = None;
        Ok(())
    }

    fn advance_to(&mut self, complete: Timestamp) {
        // Whole milliseconds, so that a time that a command has printed can be restored.
        let complete = Timestamp::from_millis(complete.millis());
        if times::from_wire(self.chain.complete_time) < complete {
            self.chain.complete_time = times::to_wire(complete);
        }
    }
}

fn removal(key: &ShardRunKey) -> RunRecord {
    RunRecord {
        workflow_id: key.workflow_id.clone(),
        run_id: key.run_id.clone(),
        kind: RecordKind::Removed.into(),
        ..RunRecord::default()
    }
}
