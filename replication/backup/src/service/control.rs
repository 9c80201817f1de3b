//! Prepares a backup, and carries operators' requests to its writer.

use std::time::Duration;

use cluster_archive::canonical_uri;
use namespaces::{BACKUP_STATUS_COLLECTION, Namespace};
use proto_failover::meridian::backup::v1::{
    BackupControl, BackupRequests, BackupStatus, ControlBackupResponse, PrepareBackupResponse,
};
use proto_messages::time::duration_to_proto;
use replication_backup_log::{Catalog, times};
use tokio::time::{Instant, sleep};

use crate::{
    cursor,
    deps::BackupDeps,
    error::{Error, Result, in_storage_time},
    record::Record,
    requests::{self, POLL_EVERY},
};

/// Longer than a writer waits after a restart, and than an idle one takes to append.
const DONE_WITHIN: Duration = Duration::from_secs(70);
/// A writer that has appended within this time may still be running.
const RUNNING_WITHIN: Duration = Duration::from_secs(75);

/// Returns the URI at which the namespace is backed up, or was last.
pub(super) async fn last_uri(deps: &BackupDeps, name: &str) -> Result<String> {
    let namespace = deps.manager.get(&name.into()).await?;
    let status = Record::<BackupStatus>::load(deps, BACKUP_STATUS_COLLECTION, &namespace.id);
    let last = Some(status.await?.value.uri).filter(|uri| !uri.is_empty());
    let uri = namespace.backup().map(|backup| backup.uri).or(last);
    uri.ok_or_else(|| Error::Refused(format!("namespace {name} has no backup yet; pass --to")))
}

pub(super) async fn prepare(
    deps: &BackupDeps,
    name: &str,
    uri: &str,
) -> Result<PrepareBackupResponse> {
    let namespace = deps.manager.get(&name.into()).await?;
    let objects = deps.objects(uri)?;
    deps.check_apart(&namespace.id, uri)?;
    let is_encrypted = objects.keys.current_id().await?.is_some();
    let all = deps.registry.all();
    let mut in_use = Vec::from_iter(all.iter().filter_map(|other| requests::uri_of(other)));
    in_use.extend(requests::uri_of(&namespace));
    let limitations = deps.archives.prepare_backup(uri, &in_use).await?;
    let catalog = Catalog::read(&objects).await?;
    catalog.check_owner(&namespace.id)?;
    Ok(PrepareBackupResponse {
        uri: canonical_uri(uri),
        retention: catalog.manifest.retention,
        earliest_time: (catalog.confirmed()).and_then(|range| times::to_wire(range.earliest)),
        warnings: limitations.iter().map(ToString::to_string).collect(),
        is_encrypted,
    })
}

/// Returns when the writer has carried the request out.
pub(super) async fn run(
    deps: &BackupDeps,
    name: &str,
    control: BackupControl,
) -> Result<ControlBackupResponse> {
    let namespace = deps.manager.get(&name.into()).await?;
    let no_backup = || Error::Refused(format!("the backup of namespace {name} is off"));
    let backup = namespace.backup().ok_or_else(no_backup)?;
    let objects = deps.objects(&backup.uri)?;
    let response = |catalog: Catalog, is_unchanged| ControlBackupResponse {
        latest_time: (catalog.confirmed()).and_then(|range| times::to_wire(range.latest)),
        is_unchanged,
    };
    if control == BackupControl::Flush {
        let reached = requests::reach(deps, &objects, &namespace, deps.now(), DONE_WITHIN);
        return Ok(response(reached.await?, false));
    }
    if !namespace.is_active_in(&deps.clusters.current_name()) {
        return Err(Error::Refused(format!(
            "cluster {} writes the backup of namespace {name}, so point --address at it",
            namespace.active_cluster
        )));
    }
    let read = || in_storage_time(async { Ok(Catalog::read(&objects).await?) });
    let (status, catalog) = (requests::status(deps, &namespace).await?, read().await?);
    match control {
        BackupControl::Succeed | BackupControl::Displace if !status.needs_successor => {
            return Ok(response(catalog, true));
        }
        BackupControl::Succeed | BackupControl::Displace => {
            if control == BackupControl::Succeed {
                check_stopped(deps, &catalog)?;
            }
            let number = Some(catalog.newest_number);
            let is_open = |it: &BackupRequests| it.succeed_after.is_some();
            ask(deps, &namespace, |it| it.succeed_after = number, is_open).await?;
        }
        _ if status.needs_successor => return Err(Error::Refused(status.error)),
        BackupControl::Expire => {
            let retention = Some(duration_to_proto(backup.retention));
            let is_open = |it: &BackupRequests| it.immediate_retention.is_some();
            ask(
                deps,
                &namespace,
                |it| it.immediate_retention = retention,
                is_open,
            )
            .await?;
        }
        _ => {
            ask(
                deps,
                &namespace,
                |it| it.wants_base = true,
                |it| it.wants_base,
            )
            .await?
        }
    }
    Ok(response(read().await?, false))
}

/// An operator at a test copy must not replace production by following the status.
fn check_stopped(deps: &BackupDeps, catalog: &Catalog) -> Result<()> {
    let Some(chain) = catalog.chains().last() else {
        return Ok(());
    };
    let written = cursor::latest_activity(chain).max(times::from_wire(catalog.manifest.write_time));
    if RUNNING_WITHIN <= deps.now().since(written) {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "another database of cluster {} wrote the backup at {}, and may still be running. If that \
         one is in production, this one must not replace it. Otherwise stop it and wait 75 s, or \
         add --displace",
        chain.cluster,
        times::text(written)
    )))
}

/// Stores a request, and waits until the writer has cleared it.
async fn ask(
    deps: &BackupDeps,
    namespace: &Namespace,
    set: impl Fn(&mut BackupRequests),
    is_open: impl Fn(&BackupRequests) -> bool,
) -> Result<()> {
    let uri = requests::uri_of(namespace).unwrap_or_default();
    requests::update(deps, &namespace.id, &uri, set).await?;
    let began = Instant::now();
    while began.elapsed() < DONE_WITHIN {
        sleep(POLL_EVERY).await;
        if !is_open(&requests::load(deps, &namespace.id, &uri).await?.value) {
            return Ok(());
        }
    }
    Err(Error::Unavailable(format!(
        "the request is stored, but the backup of namespace {} has not carried it out yet; see \
         `meridian status`",
        namespace.name
    )))
}
