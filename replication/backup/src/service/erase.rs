//! Removes a workflow id from every segment of a backup.
//!
//! Each segment is rewritten under its name, so no manifest changes, and the backup's writer is not
//! disturbed. An erasure that is interrupted can be repeated.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use cluster_archive::{ArchiveError, canonical_uri};
use futures::future::try_join_all;
use namespaces::Namespace;
use proto_failover::meridian::backup::v1::{EarlierVersions, Erasure};
use proto_ids::NamespaceId;
use proto_replication::meridian::replication::v1::{RecordKind, ShardRunKey};
use replication_backup_log::{
    Catalog, ErasureLease, Objects,
    chain::Chain,
    names::{self, SegmentName},
};
use tokio::time::sleep;

use crate::{
    cursor,
    deps::BackupDeps,
    error::{Error, Result},
    requests,
    scan::{Export, KeyPage},
};

/// A backup whose latest time is this old is taken to have no writer.
const STOPPED_AFTER: Duration = Duration::from_secs(600);
const CATCH_UP_WITHIN: Duration = Duration::from_secs(60);
const SEARCHES_AT_ONCE: usize = 16;

type Report<'a> = &'a (dyn Fn(&Erasure) + Sync);

pub(super) async fn erase(
    deps: &BackupDeps,
    uri: &str,
    workflow_id: &str,
    report: Report<'_>,
) -> Result<Erasure> {
    let objects = deps.objects(uri)?;
    let catalog = Catalog::read(&objects).await?;
    let chain = catalog.chains().last();
    let chain = chain.ok_or_else(|| Error::Refused(format!("there is no backup at {uri}")))?;
    if !cursor::is_last_writer(deps, &catalog, &canonical_uri(uri)).await? {
        check_stopped(deps, &objects, &catalog, chain).await?;
    }
    let namespace_id = NamespaceId::new(&chain.namespace_id);
    let original = deps.registry.resolve_id(&namespace_id).await?;
    let running_at = original.as_deref().and_then(requests::uri_of);
    // A backup that is off continues where it was if it is enabled again.
    let original = original.filter(|_| {
        running_at
            .as_ref()
            .is_none_or(|it| *it == canonical_uri(uri))
    });
    let mut erasure = Erasure::default();
    let mut segments = BTreeMap::new();
    // A run can be removed between a search and the check, so the last search must find no new run.
    loop {
        if let Some(original) = original.as_ref().filter(|_| running_at.is_some()) {
            // Until then, a segment with the workflow may still be in flight.
            requests::reach(deps, &objects, original, deps.now(), CATCH_UP_WITHIN).await?;
        }
        let known = erasure.run_ids.len();
        search(
            &objects,
            &catalog,
            workflow_id,
            &mut segments,
            &mut erasure,
            report,
        )
        .await?;
        match original
            .as_ref()
            .filter(|namespace| !namespace.is_deleted())
        {
            Some(original) if known < erasure.run_ids.len() => {
                check_deleted(deps, original, workflow_id, &erasure.run_ids).await?;
            }
            _ => break,
        }
    }
    objects.store.delete_partial_files().await?;

    let mut lease = ErasureLease::new(&objects, deps.random_id());
    let rewrite = async {
        for (name, _) in segments.iter().filter(|(_, has_workflow)| **has_workflow) {
            lease.hold(deps.now()).await?;
            remove_from(&objects, name, workflow_id).await?;
            erasure.segments_rewritten += 1;
            report(&erasure);
        }
        Ok::<_, Error>(())
    };
    let rewritten = rewrite.await;
    let released = lease.release().await;
    rewritten?;
    released?;
    erasure.set_earlier_versions(earlier_versions(&objects).await);
    erasure.is_complete = true;
    Ok(erasure)
}

/// Only the writer's database knows for sure which runs exist.
async fn check_stopped(
    deps: &BackupDeps,
    objects: &Objects,
    catalog: &Catalog,
    chain: &Chain,
) -> Result<()> {
    let silence = deps.now().since(cursor::last_written(catalog));
    if STOPPED_AFTER <= silence {
        return Ok(());
    }
    let (cluster, minutes) = (&chain.cluster, STOPPED_AFTER.as_secs() / 60);
    let is_here = cluster == deps.clusters.current_name().as_str();
    let id = NamespaceId::new(&chain.namespace_id);
    if is_here && deps.registry.resolve_id(&id).await?.is_none() {
        // A namespace is removed with its cursor, and then no writer of it is left.
        sleep(cursor::RUNNING_WITHIN.saturating_sub(silence)).await;
        if Catalog::read(objects).await?.newest_number == catalog.newest_number {
            return Ok(());
        }
    }
    Err(Error::Refused(if is_here {
        format!(
            "this database has no record of writing this backup, so another one of cluster \
             {cluster} may write it. It can erase only from a backup that has stopped for \
             {minutes} minutes"
        )
    } else {
        format!(
            "cluster {cluster} writes this backup, so point --address at it. Another cluster can \
             erase only from a backup that has stopped for {minutes} minutes"
        )
    }))
}

/// It does not depend on this erasure, so that a repeated one reports the same.
async fn earlier_versions(objects: &Objects) -> EarlierVersions {
    match objects.store.keeps_versions().await {
        Ok(Some(true)) => EarlierVersions::Kept,
        Ok(Some(false)) => EarlierVersions::Gone,
        Ok(None) | Err(_) => EarlierVersions::Unspecified,
    }
}

/// Adds the new segments to `searched`, with whether they have the workflow, and notes its runs.
async fn search(
    objects: &Objects,
    catalog: &Catalog,
    workflow_id: &str,
    searched: &mut BTreeMap<SegmentName, bool>,
    erasure: &mut Erasure,
    report: Report<'_>,
) -> Result<()> {
    let mut run_ids = BTreeSet::from_iter(erasure.run_ids.clone());
    // The folders include those of chains that no manifest names any more.
    let mut chain_ids = BTreeSet::from_iter(objects.store.folders(usize::MAX).await?);
    chain_ids.extend(catalog.chains().iter().map(|chain| chain.chain_id.clone()));
    for chain_id in chain_ids.iter().filter(|id| names::is_id(id)) {
        let mut names = Vec::from_iter(objects.list_segments(chain_id).await?);
        names.retain(|name| !searched.contains_key(name));
        for names in names.chunks(SEARCHES_AT_ONCE) {
            let keys =
                try_join_all(names.iter().map(|name| objects.keys_unless_deleted(name))).await?;
            for (name, mut runs) in names.iter().zip(keys) {
                runs.retain(|run| run.workflow_id == workflow_id);
                searched.insert(name.clone(), !runs.is_empty());
                run_ids.extend(runs.into_iter().map(|run| run.run_id));
            }
            erasure.segments_searched += names.len() as i64;
            report(erasure);
        }
    }
    erasure.run_ids = run_ids.into_iter().collect();
    Ok(())
}

/// A run that still exists would return with its next change, or with the next base.
async fn check_deleted(
    deps: &BackupDeps,
    original: &Namespace,
    workflow_id: &str,
    run_ids: &[String],
) -> Result<()> {
    let keys = run_ids.iter().map(|run_id| ShardRunKey {
        namespace_id: original.id.to_string(),
        workflow_id: workflow_id.to_owned(),
        run_id: run_id.clone(),
    });
    let shard = deps.shards.shard_of(original.id.as_str(), workflow_id);
    let mut export = Export::in_background(KeyPage::from([(shard.get(), keys.collect())]), None);
    while !export.is_done() {
        for (_, runs) in export.next_wave(deps).await {
            let mut records = runs?.into_iter().filter_map(|run| run.record);
            if let Some(record) = records.find(|record| record.kind() != RecordKind::Removed) {
                return Err(Error::Refused(format!(
                    "run {} of that workflow still exists in namespace {}, and would be backed up \
                     again. Delete it with `temporal workflow delete` unless you have, and repeat the \
                     command once it is gone, which can take a minute",
                    record.run_id, original.name
                )));
            }
        }
    }
    Ok(())
}

async fn remove_from(objects: &Objects, name: &SegmentName, workflow_id: &str) -> Result<()> {
    objects
        .erase(name, workflow_id)
        .await
        .map_err(|error| match error {
            ArchiveError::Damaged(cause) => Error::Damaged(format!(
                "{cause}, so it cannot be rewritten. Put an intact copy back, or delete it and {}",
                name.keys()
            )),
            ArchiveError::Forbidden(cause) => Error::Refused(format!(
                "the storage forbids replacing {}, so the workflow stays until that object \
                 expires: {cause}",
                name.runs()
            )),
            error => error.into(),
        })
}
