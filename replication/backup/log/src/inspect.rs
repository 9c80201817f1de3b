//! Finds and checks backups with nothing but their storage. It writes nothing.

use std::pin::pin;

use cluster_archive::{ArchiveError, Providers, canonical_uri};
use futures::{StreamExt, stream};
use proto_failover::meridian::backup::v1::Segment;

use crate::{
    Result,
    catalog::Catalog,
    chain::{end_segment, needed_segments, push_lost, record_check, segment_name},
    names::{self, SegmentName},
    objects::Objects,
    sweep::Sweep,
};

/// The folders that a search opens, and how deep they may be below its URI.
const FOLDERS_MAX: usize = 10_000;
const DEPTH_MAX: usize = 4;
/// A verification fetches this many concurrently, and decodes one at a time.
const SEGMENTS_AT_ONCE: usize = 4;
const CAUSES_MAX: usize = 100;

/// The result of [`find`].
#[derive(Default)]
pub struct Found {
    /// In alphabetical order.
    pub uris: Vec<String>,
    /// Whether there were too many folders to search them all.
    pub is_truncated: bool,
}

/// The progress, and then the result, of [`verify`].
#[derive(Clone, Default)]
pub struct Verification {
    /// The segments that the backup names.
    pub segments: u64,
    /// Those that have been read, or found to be damaged.
    pub segments_read: u64,
    /// The records in the intact ones.
    pub records: u64,
    /// What is wrong with the first of the damaged ones.
    pub causes: Vec<String>,
}

/// Returns the backups at or below a URI.
pub async fn find(providers: &Providers, uri: &str) -> Result<Found> {
    let mut found = Found::default();
    let mut unopened = vec![(uri.to_owned(), 0)];
    for _ in 0..FOLDERS_MAX {
        let Some((uri, depth)) = unopened.pop() else {
            break;
        };
        let store = match providers.open_backup(&uri) {
            // No backup can have such a name.
            Err(ArchiveError::Invalid(_)) if 0 < depth => continue,
            store => store?,
        };
        let uri = canonical_uri(&uri);
        let chains = store.page(names::CHAINS, None).await?.names;
        let manifests = store.page(names::LOG, None).await?.names;
        if chains.iter().any(|it| names::parse_chain(it).is_some())
            || (manifests.iter()).any(|it| names::parse_manifest(it).is_some())
        {
            found.uris.push(uri);
        } else if depth < DEPTH_MAX {
            let folders = store.folders(FOLDERS_MAX).await?.into_iter();
            let below = |folder: String| format!("{uri}/{}", folder.replace('%', "%25"));
            unopened.extend(folders.map(|folder| (canonical_uri(&below(folder)), depth + 1)));
        }
    }
    found.is_truncated = !unopened.is_empty();
    found.uris.sort();
    Ok(found)
}

/// Reads the backup, and records which of its segments are missing now.
pub async fn survey(objects: &Objects) -> Result<Catalog> {
    let mut catalog = Catalog::read(objects).await?;
    catalog.check_keys(&objects.keys).await?;
    let mut sweep = Sweep::new(catalog.chains());
    while !sweep.is_done() {
        sweep.step(objects, &mut catalog.manifest.chains).await?;
    }
    without_expired_losses(objects, catalog).await
}

/// Like [`survey`], but reads every segment, and records a damaged one as lost.
pub async fn verify(
    objects: &Objects,
    mut report: impl FnMut(&Verification),
) -> Result<(Catalog, Verification)> {
    let mut catalog = Catalog::read(objects).await?;
    let needed = catalog.chains().iter().map(needed_segments);
    let mut result = Verification {
        segments: needed.map(|it| it.end.saturating_sub(it.start)).sum(),
        ..Verification::default()
    };
    for chain in &mut catalog.manifest.chains {
        let (id, parts) = (chain.chain_id.clone(), chain.parts.clone());
        let needed = needed_segments(chain);
        let names = (needed.clone()).filter_map(|number| segment_name(&id, &parts, number));
        let reads = stream::iter(names).map(|name| async move {
            let object = objects.fetch::<Segment>(&name.runs()).await;
            (name, object)
        });
        let (mut reads, mut damaged) = (pin!(reads.buffered(SEGMENTS_AT_ONCE)), Vec::new());
        while let Some((name, object)) = reads.next().await {
            match async { objects.check_segment(&name, object?).await }.await {
                Ok(records) => result.records += records,
                Err(ArchiveError::Damaged(cause)) => {
                    push_lost(&mut damaged, name.number..name.number + 1);
                    result.causes.push(cause);
                    result.causes.truncate(CAUSES_MAX);
                }
                Err(error) => return Err(error),
            }
            result.segments_read += 1;
            report(&result);
        }
        record_check(chain, needed, &damaged);
    }
    let catalog = without_expired_losses(objects, catalog).await?;
    if catalog.chains().iter().all(|chain| chain.lost.is_empty()) {
        result.causes.clear();
    }
    Ok((catalog, result))
}

/// Counts the segments that are newer than the catalog, unless a later manifest has appeared.
///
/// A writer that dies in a round leaves such segments. So does the loss of the newest manifests, and
/// the storage does not show which has happened.
pub async fn count_unnamed_segments(objects: &Objects, catalog: &Catalog) -> Result<u64> {
    let Some(last) = catalog.chains().last() else {
        return Ok(0);
    };
    let mut folders = objects.store.folders(FOLDERS_MAX).await?;
    // A chain's id begins with its start time.
    folders.retain(|id| {
        names::is_id(id)
            && last.chain_id < *id
            && !catalog.manifest.expired_chain_ids.contains(id)
            && catalog.chains().iter().all(|chain| chain.chain_id != *id)
    });
    let starts = folders.iter().map(|id| (id, 0));
    let mut count = 0;
    for (id, first) in starts.chain([(&last.chain_id, end_segment(&last.parts))]) {
        let after = names::segments_from(id, first);
        let page = objects.store.page(&format!("{id}/"), Some(&after)).await?;
        let is_runs =
            |name: &&String| SegmentName::parse(name).is_some_and(|it| it.runs() == **name);
        count += page.names.iter().filter(is_runs).count() as u64;
    }
    if 0 < count && Catalog::read(objects).await?.newest_number != catalog.newest_number {
        return Ok(0);
    }
    Ok(count)
}

/// The writer may have deleted expired segments during the check.
async fn without_expired_losses(objects: &Objects, mut catalog: Catalog) -> Result<Catalog> {
    if catalog.chains().iter().all(|chain| chain.lost.is_empty()) {
        return Ok(catalog);
    }
    let now = Catalog::read(objects).await?;
    for chain in &mut catalog.manifest.chains {
        let kept = now.chains().iter().find(|it| it.chain_id == chain.chain_id);
        let first_kept = match kept {
            Some(kept) => needed_segments(kept).start,
            None if now.manifest.log_lost_time.is_some() || now.chains().is_empty() => 0,
            None => u64::MAX,
        };
        record_check(chain, 0..first_kept, &[]);
    }
    Ok(catalog)
}
