//! Reads the records of a copy, from a backup or from a namespace of this cluster.

use std::{collections::VecDeque, time::Duration};

use futures::future::join_all;
use namespaces::CopySource;
use proto_failover::meridian::backup::v1::{CopyProgress, ScanPosition, Segment, SegmentRange};
use proto_ids::{NamespaceId, Timestamp};
use proto_replication::meridian::replication::v1::{IncompleteRun, RecordKind, RunRecord};
use replication_backup_log::{
    Objects,
    chain::{end_segment, segment_name},
    names::SegmentName,
    times,
};

use super::{cut::is_restored_closed, pace::Pace, sample::Sample};
use crate::{
    deps::BackupDeps,
    error::{Error, Result},
    scan::{self, Export},
};

/// Segments that are read concurrently. A quiet namespace has many small ones.
const SEGMENTS_AT_ONCE: u64 = 4;
/// A namespace is read this long after the copy's time, when the earlier writes are committed.
const COMMITTED_AFTER: Duration = Duration::from_secs(2);
/// The runs that an error names.
const NAMED_RUNS_MAX: usize = 10;
/// The incomplete runs that a result lists.
const INCOMPLETE_MAX: usize = 100;

/// Records that concern the copy's time, with at most one for each run.
#[derive(Default)]
pub(super) struct Page {
    /// Events, and removals that had happened by that time.
    pub records: Vec<RunRecord>,
    pub incomplete: Vec<IncompleteRun>,
}

pub(super) struct Reader {
    deps: BackupDeps,
    time: Timestamp,
    sample: Sample,
    kind: Kind,
}

enum Kind {
    Backup(BackupReader),
    Namespace(NamespaceReader),
}

struct BackupReader {
    objects: Objects,
    range: SegmentRange,
    skips_damaged: bool,
    /// The segments from `range.next_segment` on.
    fetched: VecDeque<(SegmentName, Result<Segment>)>,
}

struct NamespaceReader {
    id: NamespaceId,
    /// Every run before it has been returned.
    position: ScanPosition,
    /// The position after the runs of `export`.
    page_end: ScanPosition,
    export: Export,
    /// A rehearsal needs only the runs that were open at its time. One that has closed since may
    /// have no successor in the copy, so it must be replayed.
    omit_closed_by: Option<Timestamp>,
    page_runs: usize,
}

impl Reader {
    /// Continues where `progress` has stopped.
    pub fn open(
        deps: &BackupDeps,
        source: &CopySource,
        time: Timestamp,
        progress: &CopyProgress,
    ) -> Result<Self> {
        let options = progress.options.unwrap_or_default();
        let kind = match &source.backup_uri {
            Some(uri) => Kind::Backup(BackupReader {
                objects: deps.objects(uri)?,
                range: progress.segments.clone().unwrap_or_default(),
                skips_damaged: options.skip_damaged,
                fetched: VecDeque::new(),
            }),
            None => Kind::Namespace(NamespaceReader {
                id: source.namespace_id.clone(),
                position: progress.scan.clone().unwrap_or_default(),
                page_end: progress.scan.clone().unwrap_or_default(),
                export: Export::default(),
                omit_closed_by: options.rehearsal.map(|_| time),
                page_runs: Pace::of(progress).page_runs(),
            }),
        };
        Ok(Self {
            deps: deps.clone(),
            time,
            sample: Sample::of(progress),
            kind,
        })
    }

    /// Returns `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Page>> {
        let is_sampled = |run_id: &str| self.sample.has(run_id);
        let mut page = match &mut self.kind {
            Kind::Backup(backup) => backup.next(self.time).await?,
            Kind::Namespace(namespace) => {
                let committed = self.time.plus(COMMITTED_AFTER);
                tokio::time::sleep(committed.since(self.deps.now())).await;
                namespace.next(&self.deps, self.time, is_sampled).await?
            }
        };
        if let Some(page) = &mut page {
            page.records.retain(|record| is_sampled(&record.run_id));
        }
        Ok(page)
    }

    /// Notes the position after the pages that have been returned.
    pub fn checkpoint(&self, progress: &mut CopyProgress) {
        match &self.kind {
            Kind::Backup(BackupReader { range, .. }) => {
                let total = end_segment(&range.parts).saturating_sub(range.first_segment);
                let done = range.next_segment.saturating_sub(range.first_segment);
                progress.fraction = done as f64 / total.max(1) as f64;
                progress.segments = Some(range.clone());
            }
            Kind::Namespace(NamespaceReader { position, .. }) => {
                progress.fraction = scan::fraction(&self.deps, position);
                progress.scan = Some(position.clone());
            }
        }
    }
}

impl BackupReader {
    async fn next(&mut self, time: Timestamp) -> Result<Option<Page>> {
        if self.fetched.is_empty() {
            let range = &self.range;
            let numbers = range.next_segment..range.next_segment.saturating_add(SEGMENTS_AT_ONCE);
            let names = numbers.filter_map(|n| segment_name(&range.chain_id, &range.parts, n));
            let names = Vec::from_iter(names);
            let segments = join_all(names.iter().map(|name| self.objects.segment(name))).await;
            let segments = segments.into_iter().map(|segment| Ok(segment?));
            self.fetched.extend(names.into_iter().zip(segments));
        }
        let page = match self.fetched.pop_front() {
            None => return Ok(None),
            Some((name, Err(Error::Damaged(cause)))) => self.damaged(&name, cause).await?,
            Some((_, segment)) => {
                let segment = segment?;
                if times::from_wire(self.range.until) <= times::from_wire(segment.changes_after) {
                    return Ok(None);
                }
                page_of(segment, time)
            }
        };
        self.range.next_segment += 1;
        Ok(Some(page))
    }

    async fn damaged(&self, name: &SegmentName, cause: String) -> Result<Page> {
        let runs = match self.objects.keys(name).await.map_err(Error::from) {
            Err(Error::Damaged(_)) => None,
            runs => Some(runs?),
        };
        if self.skips_damaged {
            // The result must not look complete, even if the runs cannot be named.
            let runs = runs.unwrap_or_else(|| vec![Default::default()]);
            let incomplete = runs.into_iter().map(|run| IncompleteRun {
                workflow_id: run.workflow_id,
                run_id: run.run_id,
                cause: cause.clone(),
            });
            return Ok(Page {
                records: Vec::new(),
                incomplete: incomplete.collect(),
            });
        }
        let affected = match runs {
            None => format!(
                "Its runs are unknown, because {} cannot be read either",
                name.keys()
            ),
            Some(runs) if runs.is_empty() => "It has no run, only settings".to_owned(),
            Some(runs) => {
                let named = runs.iter().take(NAMED_RUNS_MAX);
                let mut named =
                    Vec::from_iter(named.map(|r| format!("{} ({})", r.workflow_id, r.run_id)));
                if NAMED_RUNS_MAX < runs.len() {
                    named.push(format!("and {} more", runs.len() - NAMED_RUNS_MAX));
                }
                format!("The affected runs are {}", named.join(", "))
            }
        };
        Err(Error::Damaged(format!(
            "{cause}. {affected}. Put an intact copy back and repeat the command, or add \
             --skip-damaged to continue without it"
        )))
    }
}

impl NamespaceReader {
    async fn next(
        &mut self,
        deps: &BackupDeps,
        time: Timestamp,
        is_sampled: impl Fn(&str) -> bool,
    ) -> Result<Option<Page>> {
        if self.export.is_done() {
            let mut keys =
                scan::next_keys(deps, &self.id, &mut self.page_end, self.page_runs).await?;
            // After the listing, because the removal of a deleted namespace would end it early.
            if (deps.registry.resolve_id(&self.id).await?).is_none_or(|n| n.is_deleted()) {
                return Err(Error::Refused(
                    "the original namespace has been deleted".to_owned(),
                ));
            }
            if keys.is_empty() {
                return Ok(None);
            }
            keys.values_mut()
                .for_each(|keys| keys.retain(|key| is_sampled(&key.run_id)));
            self.export = Export::in_background(keys, self.omit_closed_by);
        }
        let mut page = Page::default();
        for (_, runs) in self.export.next_wave(deps).await {
            for mut record in runs?.into_iter().filter_map(|run| run.record) {
                for activity in &mut record.changed_activities {
                    activity
                        .pause
                        .take_if(|pause| time < times::from_wire(pause.pause_time));
                }
                match record.kind() {
                    RecordKind::Events => page.records.push(record),
                    RecordKind::Unreadable => page.incomplete.push(incomplete(&record, UNREADABLE)),
                    _ => {}
                }
            }
        }
        if self.export.is_done() {
            self.position.clone_from(&self.page_end);
        }
        Ok(Some(page))
    }
}

const UNREADABLE: &str = "its rows in the original's database are damaged";

/// Selects the records of a segment that matter for `time`.
fn page_of(segment: Segment, time: Timestamp) -> Page {
    // A removal happened before its record was read. If that was after `time`, the run is kept.
    let is_past = times::from_wire(segment.read_time) <= time;
    let has_earlier_changes = times::from_wire(segment.changes_after) < time;
    let mut page = Page::default();
    for mut record in segment.records {
        if !is_past {
            // Only a pause has a time. Any other change may have followed `time`.
            record.changed_activities.retain(|activity| {
                let pause = activity.pause.as_ref();
                pause.is_some_and(|pause| times::from_wire(pause.pause_time) <= time)
            });
        }
        match record.kind() {
            // No event has the time of that restore, so only its segment can date it.
            RecordKind::Events if !has_earlier_changes && is_restored_closed(&record) => {}
            RecordKind::Events => page.records.push(record),
            RecordKind::Removed | RecordKind::RemovedUnread if is_past => page.records.push(record),
            RecordKind::Removed => {}
            _ if !has_earlier_changes => {}
            RecordKind::RemovedUnread => {
                let cause = "it was deleted, or lost its workflow ID in a conflict, before the backup had read its last changes";
                page.incomplete.push(incomplete(&record, cause));
            }
            RecordKind::Unreadable | RecordKind::Unspecified => {
                page.incomplete.push(incomplete(&record, UNREADABLE));
            }
        }
    }
    page
}

pub(super) fn incomplete(record: &RunRecord, cause: &str) -> IncompleteRun {
    IncompleteRun {
        workflow_id: record.workflow_id.clone(),
        run_id: record.run_id.clone(),
        cause: cause.to_owned(),
    }
}

/// Counts incomplete runs, and lists the first. Beyond those, a run can be counted more than once.
pub(super) fn note_incomplete(progress: &mut CopyProgress, runs: Vec<IncompleteRun>) {
    for run in runs {
        let is_same = |known: &IncompleteRun| {
            (&known.workflow_id, &known.run_id) == (&run.workflow_id, &run.run_id)
        };
        if progress.incomplete.iter().any(is_same) {
            continue;
        }
        progress.incomplete_count += 1;
        if progress.incomplete.len() < INCOMPLETE_MAX {
            progress.incomplete.push(run);
        }
    }
}
