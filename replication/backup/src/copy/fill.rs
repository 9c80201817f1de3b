//! Fills a copy in two passes: it imports the histories, and then activates the runs.

use std::{collections::BTreeMap, time::Duration};

use futures::future::try_join_all;
use namespaces::{CopyStage, Namespace, NamespaceCopy};
use proto_failover::meridian::backup::v1::{CopyProgress, CopyStep};
use proto_ids::FormatLevel;
use proto_replication::meridian::replication::v1::{
    CopiedRunsRequest, ImportRunsRequest, IncompleteRun, RecordKind, RunRecord,
};
use tokio::time::Instant;

use super::{
    cut::{cut, is_close},
    late_children,
    links::LinkRules,
    pace::Pace,
    rewrite::Rewrite,
    sample_additions,
    source::{Reader, incomplete, note_incomplete},
};
use crate::{
    deps::BackupDeps,
    error::{Result, in_time},
    record::Record,
    scan,
};

const CHECKPOINT_EVERY: Duration = Duration::from_millis(500);

struct Filler<'a> {
    deps: &'a BackupDeps,
    namespace: &'a Namespace,
    progress: &'a mut Record<CopyProgress>,
    pace: Pace,
    last_checkpoint: Instant,
}

/// Returns when the copy has reached the stage `Filled`.
pub(super) async fn fill(
    deps: &BackupDeps,
    namespace: &Namespace,
    progress: &mut Record<CopyProgress>,
) -> Result<()> {
    let mut filler = Filler {
        deps,
        namespace,
        pace: Pace::of(&progress.value),
        progress,
        last_checkpoint: Instant::now(),
    };
    if let (CopyStep::Import, Some(copy)) = (filler.progress.value.step(), &namespace.copy) {
        filler.import(copy).await?;
        filler.begin(CopyStep::Activate).await?;
    }
    if filler.progress.value.step() == CopyStep::Activate {
        filler.activate().await?;
        filler.begin(CopyStep::Done).await?;
    }
    let manager = deps
        .manager
        .acting("CompleteCopy", "the copy has all its runs");
    manager
        .advance_copy(&namespace.id, CopyStage::Filled)
        .await?;
    Ok(())
}

impl Filler<'_> {
    async fn import(&mut self, copy: &NamespaceCopy) -> Result<()> {
        if let Some(additions) =
            sample_additions::choose(self.deps, copy, &self.progress.value).await?
        {
            self.progress.value.sample_additions = Some(additions);
            self.checkpoint().await?;
        }
        let mut reader = Reader::open(self.deps, &copy.source, copy.time, &self.progress.value)?;
        let rewrite = Rewrite {
            links: LinkRules {
                source: &copy.source,
                target: self.namespace,
                keeps_callers: self
                    .progress
                    .value
                    .options
                    .is_some_and(|it| it.keep_callers),
            },
            at: copy.time,
        };
        let level = self.deps.clusters.format_level();
        while let Some(page) = reader.next().await? {
            let mut incomplete = page.incomplete;
            self.progress.value.records_read += page.records.len() as i64;
            let mut records = page.records.into_iter();
            while 0 < records.len() {
                let chunk = Vec::from_iter(records.by_ref().take(self.pace.page_runs()));
                self.pace.admit(chunk.len()).await;
                let mut prepared = Vec::new();
                for record in chunk {
                    match prepare(record, &rewrite, level) {
                        Ok(record) => prepared.extend(record),
                        Err(run) => incomplete.push(run),
                    }
                }
                incomplete.extend(self.send(prepared).await?);
            }
            note_incomplete(&mut self.progress.value, incomplete);
            reader.checkpoint(&mut self.progress.value);
            self.checkpoint_if_due().await?;
        }
        Ok(())
    }

    /// Returns the runs that their shards have rejected.
    async fn send(&self, records: Vec<RunRecord>) -> Result<Vec<IncompleteRun>> {
        let (shards, namespace_id) = (&self.deps.shards, self.namespace.id.as_str());
        let mut by_shard = BTreeMap::<i32, Vec<RunRecord>>::new();
        for record in records {
            let shard = shards.shard_of(namespace_id, &record.workflow_id);
            by_shard.entry(shard.get()).or_default().push(record);
        }
        let calls = Vec::from_iter(by_shard.into_iter().map(|(shard_id, records)| {
            in_time(shards.import_runs(ImportRunsRequest {
                shard_id,
                namespace_id: namespace_id.to_owned(),
                records,
            }))
        }));
        let responses = try_join_all(calls).await?;
        Ok(responses.into_iter().flat_map(|r| r.rejected).collect())
    }

    async fn activate(&mut self) -> Result<()> {
        let deps = self.deps;
        let mut position = self.progress.value.scan.clone().unwrap_or_default();
        loop {
            let limit = self.pace.page_runs();
            let page = scan::next_keys(deps, &self.namespace.id, &mut position, limit).await?;
            if page.is_empty() {
                return Ok(());
            }
            self.pace.admit(limit).await;
            let calls = Vec::from_iter(page.into_iter().map(|(shard_id, runs)| {
                in_time(deps.shards.activate_runs(CopiedRunsRequest {
                    shard_id,
                    runs,
                    have_parents: false,
                    tested_version: self.progress.value.tested_version.clone(),
                }))
            }));
            let mut responses = try_join_all(calls).await?;
            let late = responses
                .iter_mut()
                .flat_map(|it| std::mem::take(&mut it.late_children));
            let late = Vec::from_iter(late);
            responses.extend(late_children::settle(deps, late).await?);
            let progress = &mut self.progress.value;
            for response in responses {
                progress.open_runs += response.open_runs;
                progress.closed_runs += response.closed_runs;
                note_incomplete(progress, response.rejected);
            }
            progress.fraction = scan::fraction(deps, &position);
            progress.scan = Some(position.clone());
            self.checkpoint_if_due().await?;
        }
    }

    async fn begin(&mut self, step: CopyStep) -> Result<()> {
        let progress = &mut self.progress.value;
        progress.set_step(step);
        progress.scan = None;
        progress.fraction = 0.0;
        self.checkpoint().await
    }

    async fn checkpoint_if_due(&mut self) -> Result<()> {
        if self.last_checkpoint.elapsed() < CHECKPOINT_EVERY {
            return Ok(());
        }
        self.checkpoint().await
    }

    /// It fails if another host has taken the copy over, which stops this one.
    async fn checkpoint(&mut self) -> Result<()> {
        self.last_checkpoint = Instant::now();
        self.progress.value.retried_error.clear();
        self.progress.save().await
    }
}

/// Returns the record to import, if the copy needs one.
fn prepare(
    mut record: RunRecord,
    rewrite: &Rewrite<'_>,
    level: FormatLevel,
) -> std::result::Result<Option<RunRecord>, IncompleteRun> {
    if record.kind() != RecordKind::Events {
        return Ok(Some(record));
    }
    let is_rehearsal = rewrite.links.target.is_rehearsal();
    let mut cut = cut(&record, rewrite.at).map_err(|error| incomplete(&record, &error.0))?;
    // An older host would activate a late child without asking its parent.
    if cut.kept.is_empty() && !is_rehearsal && FormatLevel::V7 <= level {
        late_children::keep_start(&mut cut, &record.run_id, rewrite.at);
    }
    if cut.kept.is_empty() && record.first_event_id == 1 {
        // The run started after the copy's time.
        return Ok(None);
    }
    let mut kept = cut.kept.iter().flat_map(|batch| &batch.events);
    if is_rehearsal && kept.any(is_close) {
        // An earlier record may have created the run while it was open.
        record.set_kind(RecordKind::Removed);
        record.batches.clear();
        return Ok(Some(record));
    }
    Ok(Some(rewrite.record(record, cut)))
}
