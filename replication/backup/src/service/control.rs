//! Prepares a backup, and carries operators' requests to its writer.

use std::time::Duration;

use cluster_archive::canonical_uri;
use namespaces::{BACKUP_STATUS_COLLECTION, Namespace};
use proto_failover::meridian::backup::v1::{
    BackupControl, BackupRequests, BackupStatus, ControlBackupResponse, PrepareBackupResponse,
};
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
const DONE_WITHIN: Duration = Duration::from_secs(80);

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
    let limitations = deps.archives.current().prepare_backup(uri, &in_use).await?;
    let catalog = Catalog::read(&objects).await?;
    catalog.check_owner(&namespace.id)?;
    // A new URI has none, and release 0.6.0 records it only in the status.
    let last = Record::<BackupStatus>::load(deps, BACKUP_STATUS_COLLECTION, &namespace.id);
    Ok(PrepareBackupResponse {
        uri: canonical_uri(uri),
        retention: catalog.manifest.retention.or(last.await?.value.retention),
        earliest_time: (catalog.confirmed()).and_then(|range| times::to_wire(range.earliest)),
        warnings: limitations.iter().map(ToString::to_string).collect(),
        is_encrypted,
        shorter_retention: catalog.manifest.shorter_retention,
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
    let status = requests::status(deps, &namespace).await?;
    let request = match control {
        BackupControl::Succeed | BackupControl::Displace => {
            // A cluster that is not refused yet may still be waiting for the decision.
            match requests::reach(deps, &objects, &namespace, deps.now(), DONE_WITHIN).await {
                Ok(catalog) => return Ok(response(catalog, true)),
                Err(_) if requests::status(deps, &namespace).await?.needs_successor => {}
                Err(error) => return Err(error),
            }
            let catalog = read().await?;
            if control == BackupControl::Succeed {
                check_stopped(deps, &catalog)?;
            }
            Request::Succeed(catalog.newest_number)
        }
        _ if status.needs_successor => return Err(Error::Refused(status.error)),
        BackupControl::Expire => Request::Expire(namespace.config_version),
        _ => Request::Base,
    };
    ask(deps, &namespace, request).await?;
    Ok(response(read().await?, false))
}

/// An operator at a test copy must not replace production by following the status.
fn check_stopped(deps: &BackupDeps, catalog: &Catalog) -> Result<()> {
    let Some(chain) = catalog.chains().last() else {
        return Ok(());
    };
    let written = cursor::last_written(catalog);
    if cursor::RUNNING_WITHIN <= deps.now().since(written) {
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

#[derive(Clone, Copy)]
enum Request {
    /// With the number of the newest manifest.
    Succeed(u64),
    /// With the version of the namespace's configuration.
    Expire(i64),
    Base,
}

impl Request {
    fn set(self, requests: &mut BackupRequests, is_open: bool) {
        match self {
            Self::Succeed(number) => requests.succeed_after = is_open.then_some(number),
            Self::Expire(version) => {
                requests.immediate_retention_version = is_open.then_some(version);
            }
            Self::Base => requests.wants_base = is_open,
        }
    }

    fn is_open(self, requests: &BackupRequests) -> bool {
        match self {
            Self::Succeed(_) => requests.succeed_after.is_some(),
            Self::Expire(_) => requests.immediate_retention_version.is_some(),
            Self::Base => requests.wants_base,
        }
    }
}

/// Stores a request, and waits until the writer has cleared it. A command that fails must not take
/// effect much later, so it withdraws the request.
async fn ask(deps: &BackupDeps, namespace: &Namespace, request: Request) -> Result<()> {
    let (id, uri) = (
        &namespace.id,
        requests::uri_of(namespace).unwrap_or_default(),
    );
    requests::update(deps, id, &uri, |it| request.set(it, true)).await?;
    let began = Instant::now();
    while began.elapsed() < DONE_WITHIN {
        sleep(POLL_EVERY).await;
        if !request.is_open(&requests::load(deps, id, &uri).await?.value) {
            return Ok(());
        }
    }
    requests::update(deps, id, &uri, |it| request.set(it, false)).await?;
    Err(Error::Unavailable(format!(
        "the backup of namespace {} has not carried the request out, so it is withdrawn; see \
         `meridian status`",
        namespace.name
    )))
}
