//! Passes operators' requests from a frontend to a backup's writer, through the record store.

use std::time::Duration;

use cluster_archive::canonical_uri;
use namespaces::{BACKUP_REQUEST_COLLECTION, BACKUP_STATUS_COLLECTION, Namespace};
use proto_failover::meridian::backup::v1::{BackupRequests, BackupStatus};
use proto_ids::{NamespaceId, Timestamp};
use replication_backup_log::{Catalog, Objects, times};
use tokio::time::{Instant, sleep};

use crate::{
    cursor,
    deps::BackupDeps,
    error::{Error, Result, in_storage_time},
    record::Record,
};

pub(crate) const POLL_EVERY: Duration = Duration::from_secs(1);
/// The writer and other operators write the record too.
const ATTEMPTS_MAX: usize = 3;

/// Loads the requests for the backup at `uri`, which must be canonical.
pub(crate) async fn load(
    deps: &BackupDeps,
    id: &NamespaceId,
    uri: &str,
) -> Result<Record<BackupRequests>> {
    let mut record = Record::<BackupRequests>::load(deps, BACKUP_REQUEST_COLLECTION, id).await?;
    if record.value.uri != uri {
        record.value = BackupRequests {
            uri: uri.to_owned(),
            ..BackupRequests::default()
        };
    }
    Ok(record)
}

/// Changes the stored requests.
pub(crate) async fn update(
    deps: &BackupDeps,
    id: &NamespaceId,
    uri: &str,
    change: impl Fn(&mut BackupRequests),
) -> Result<()> {
    let mut result = Ok(());
    for _ in 0..ATTEMPTS_MAX {
        let mut record = load(deps, id, uri).await?;
        change(&mut record.value);
        result = record.save().await;
        if result.is_ok() {
            break;
        }
    }
    result
}

/// Returns the canonical URI of the namespace's backup.
pub(crate) fn uri_of(namespace: &Namespace) -> Option<String> {
    namespace.backup().map(|backup| canonical_uri(&backup.uri))
}

/// Returns what this cluster's job has last reported about the namespace's backup.
pub(crate) async fn status(deps: &BackupDeps, namespace: &Namespace) -> Result<BackupStatus> {
    let record = Record::<BackupStatus>::load(deps, BACKUP_STATUS_COLLECTION, &namespace.id);
    let status = record.await?.value;
    let is_same = uri_of(namespace) == Some(canonical_uri(&status.uri));
    Ok(if is_same {
        status
    } else {
        BackupStatus::default()
    })
}

/// Waits until the storage of the namespace's backup has every change up to `time`. An idle writer
/// in this cluster is asked not to wait for its next manifest.
pub(crate) async fn reach(
    deps: &BackupDeps,
    objects: &Objects,
    namespace: &Namespace,
    time: Timestamp,
    within: Duration,
) -> Result<Catalog> {
    let time = time.min(namespace.deletion.map_or(Timestamp::MAX, |it| it.since));
    let time = Timestamp::from_millis(time.millis());
    let is_active = namespace.is_active_in(&deps.clusters.current_name());
    let own_uri = uri_of(namespace).filter(|_| is_active && !namespace.is_deleted());
    if let Some(uri) = &own_uri {
        let want = |requests: &mut BackupRequests| {
            requests.wanted_time = times::to_wire(times::from_wire(requests.wanted_time).max(time));
        };
        update(deps, &namespace.id, uri, want).await?;
    }
    let began = Instant::now();
    loop {
        let status = status(deps, namespace).await?;
        if status.needs_successor {
            return Err(Error::Refused(status.error));
        }
        let read = in_storage_time(async { Ok(Catalog::read(objects).await?) }).await;
        if let Ok(catalog) = &read
            && catalog.restorable().is_some_and(|it| time <= it.latest)
        {
            match &own_uri {
                Some(uri) if !cursor::is_last_writer(deps, catalog, uri).await? => {}
                _ => return read,
            }
        }
        if within <= began.elapsed() {
            return read.and(Err(Error::Unavailable(format!(
                "the backup of namespace {} has not reached {}; see `meridian status`",
                namespace.name,
                times::text(time)
            ))));
        }
        sleep(POLL_EVERY).await;
    }
}
