//! Reads from a backup the runs of chosen workflows that their namespace no longer has.

use std::{collections::BTreeSet, time::Duration};

use cluster_archive::{ArchiveError, canonical_uri};
use futures::{StreamExt, stream};
use proto_failover::meridian::backup::v1::{Segment, WorkflowRestore, WorkflowRestoreStep};
use proto_replication::meridian::replication::v1::{RecordKind, RunRecord};
use replication_backup_log::{
    Catalog, Objects, READ_AHEAD,
    chain::{end_segment, segment_name},
    names::SegmentName,
    times,
};

use super::{
    context::Context,
    run::{Origin, Workflows},
};
use crate::{
    error::{Error, Result, in_storage_time},
    requests,
};

const CATCH_UP_WITHIN: Duration = Duration::from_secs(60);
const KEYS_AT_ONCE: usize = 16;
const SEGMENTS_AT_ONCE: usize = 4;
const OMISSIONS_MAX: usize = 20;

pub(super) struct Backup {
    objects: Objects,
    /// From the last base before the mistake to the end of the backup.
    segments: Vec<SegmentName>,
    /// The workflows of which a run was deleted, is being deleted, or has expired, since the mistake.
    removed_ids: BTreeSet<String>,
    skips_damaged: bool,
}

impl Backup {
    /// Waits until the backup has the present, and finds the removals.
    pub async fn open(
        context: &Context<'_>,
        uri: &str,
        skips_damaged: bool,
        summary: &mut WorkflowRestore,
    ) -> Result<Self> {
        summary.backup_uri = canonical_uri(uri);
        let objects = context.deps.objects(uri)?;
        let catalog = read_catalog(context, &objects, summary).await?;
        let mut backup = Self {
            objects,
            segments: segments_since(&catalog, context),
            removed_ids: BTreeSet::new(),
            skips_damaged,
        };
        for cause in &catalog.damage {
            backup.skip(cause.clone(), summary)?;
        }
        backup.removed_ids = backup.find_removals(context, summary).await?;
        Ok(backup)
    }

    pub fn removed_ids(&self) -> &BTreeSet<String> {
        &self.removed_ids
    }

    /// Adds to the runs that were read from the namespace.
    pub async fn read(
        &self,
        context: &Context<'_>,
        ids: &BTreeSet<String>,
        workflows: &mut Workflows,
        summary: &mut WorkflowRestore,
    ) -> Result<()> {
        // A removal can have followed the search for them.
        let has_no_run = |id: &String| workflows.by_id.get(id).is_none_or(|it| it.runs.is_empty());
        let mut ids = ids.clone();
        ids.retain(|id| self.removed_ids.contains(id) || has_no_run(id));
        if ids.is_empty() {
            return Ok(());
        }
        let names = self.segments_with(context, &ids, summary).await?;
        let reads = Vec::from_iter(names.iter().map(|name| self.objects.segment(name)));
        let mut reads = stream::iter(reads).buffered(SEGMENTS_AT_ONCE).enumerate();
        while let Some((index, read)) = reads.next().await {
            context.report(WorkflowRestoreStep::ReadBackup, index, names.len());
            let segment: Segment = self.unless_damaged(read, summary)?;
            // A removal before the mistake was intended.
            let is_before = times::from_wire(segment.read_time) <= context.at;
            for record in segment
                .records
                .into_iter()
                .filter(|it| ids.contains(&it.workflow_id))
            {
                match record.kind() {
                    RecordKind::Events => workflows.add(record, Origin::Backup)?,
                    RecordKind::Removed | RecordKind::RemovedUnread if is_before => {
                        workflows.forget(&record);
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Reads the segments backwards, up to the mistake.
    async fn find_removals(
        &self,
        context: &Context<'_>,
        summary: &mut WorkflowRestore,
    ) -> Result<BTreeSet<String>> {
        let reads = Vec::from_iter(
            self.segments
                .iter()
                .rev()
                .map(|it| self.objects.segment(it)),
        );
        let mut reads = stream::iter(reads).buffered(SEGMENTS_AT_ONCE).enumerate();
        let mut ids = BTreeSet::new();
        while let Some((index, read)) = reads.next().await {
            context.report(WorkflowRestoreStep::ReadBackup, index, 0);
            let segment: Segment = self.unless_damaged(read, summary)?;
            let Some(read_time) = segment.read_time.map(|it| times::from_wire(Some(it))) else {
                continue;
            };
            // The writer's clock may have gone back.
            if read_time.plus(READ_AHEAD) < context.at {
                break;
            }
            let is_removal = |record: &RunRecord| {
                record.deletion.is_some()
                    || matches!(
                        record.kind(),
                        RecordKind::Removed | RecordKind::RemovedUnread
                    )
            };
            if context.at < read_time {
                let removals = segment.records.into_iter().filter(is_removal);
                ids.extend(removals.map(|record| record.workflow_id));
            }
        }
        Ok(ids)
    }

    async fn segments_with(
        &self,
        context: &Context<'_>,
        ids: &BTreeSet<String>,
        summary: &mut WorkflowRestore,
    ) -> Result<Vec<&SegmentName>> {
        let reads = Vec::from_iter(self.segments.iter().map(|name| self.objects.keys(name)));
        let mut reads = stream::iter(reads).buffered(KEYS_AT_ONCE).enumerate();
        let mut names = Vec::new();
        while let Some((index, read)) = reads.next().await {
            context.report(WorkflowRestoreStep::ReadBackup, index, self.segments.len());
            let keys = self.unless_damaged(read, summary)?;
            if keys.iter().any(|key| ids.contains(&key.workflow_id)) {
                names.push(&self.segments[index]);
            }
        }
        Ok(names)
    }

    /// Returns an empty value for a damaged object that may be skipped.
    fn unless_damaged<T: Default>(
        &self,
        read: std::result::Result<T, ArchiveError>,
        summary: &mut WorkflowRestore,
    ) -> Result<T> {
        match read {
            Err(ArchiveError::Damaged(cause)) => self.skip(cause, summary).map(|()| T::default()),
            read => Ok(read?),
        }
    }

    fn skip(&self, cause: String, summary: &mut WorkflowRestore) -> Result<()> {
        if !self.skips_damaged {
            return Err(Error::Damaged(format!(
                "{cause}. Put an intact copy back and repeat the command, or add --skip-damaged to \
                 continue without it"
            )));
        }
        if summary.omissions.len() < OMISSIONS_MAX && !summary.omissions.contains(&cause) {
            summary.omissions.push(cause);
        }
        Ok(())
    }
}

async fn read_catalog(
    context: &Context<'_>,
    objects: &Objects,
    summary: &mut WorkflowRestore,
) -> Result<Catalog> {
    let Context {
        deps,
        namespace,
        at,
        ..
    } = context;
    let (now, uri) = (deps.now(), &summary.backup_uri);
    let read = || in_storage_time(async { Ok(Catalog::read(objects).await?) });
    let mut catalog = read().await.map_err(|error| {
        let name = &namespace.name;
        Error::Refused(format!(
            "cannot read the backup at {uri}: {error}. To restore only workflows that still exist, \
             pass --from-namespace {name}"
        ))
    })?;
    catalog.check_owner(&namespace.id).map_err(|_| {
        Error::Refused(format!(
            "{uri} is not the backup of namespace {}; restore it into a new namespace with --as",
            namespace.name
        ))
    })?;
    if requests::uri_of(namespace).as_ref() == Some(uri) {
        context.report(WorkflowRestoreStep::AwaitBackup, 0, 0);
        catalog = match requests::reach(deps, objects, namespace, now, CATCH_UP_WITHIN).await {
            // Another database writes it, so its runs are not this one's.
            Err(refusal @ Error::Refused(_)) => return Err(refusal),
            Err(_) => read().await?,
            Ok(catalog) => catalog,
        };
    }
    let Some(range) = catalog.restorable() else {
        return Err(Error::Refused(format!(
            "there is no complete backup at {uri}. To restore only workflows that still exist, pass \
             --from-namespace {}",
            namespace.name
        )));
    };
    let mut periods = Vec::from_iter(catalog.gaps().iter().map(|gap| (gap.after, gap.before)));
    periods.push((*at, range.earliest));
    // The backup's times are whole milliseconds.
    periods.push((range.latest, now.minus(Duration::from_millis(1))));
    for (after, before) in periods
        .into_iter()
        .filter(|(after, before)| after.max(at) < before)
    {
        summary.omissions.push(format!(
            "the backup may be missing the workflows that were deleted from {} to {}",
            times::text(after.max(*at)),
            times::text(before)
        ));
    }
    Ok(catalog)
}

fn segments_since(catalog: &Catalog, context: &Context<'_>) -> Vec<SegmentName> {
    let mut names = Vec::new();
    for chain in catalog
        .chains()
        .iter()
        .filter(|it| context.at <= catalog.end_of(it))
    {
        let mut bases = chain.bases.iter();
        let ended =
            bases.rfind(|it| it.end_time.is_some() && times::from_wire(it.end_time) <= context.at);
        let Some(base) = ended.or(chain.bases.first()) else {
            continue;
        };
        let numbers = base.first_segment..end_segment(&chain.parts);
        names.extend(numbers.filter_map(|it| segment_name(&chain.chain_id, &chain.parts, it)));
    }
    names
}
