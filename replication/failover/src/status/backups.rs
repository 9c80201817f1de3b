//! Reports the backups of namespaces from their stored states, and the copies that are not resumed.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use namespaces::{BACKUP_STATUS_COLLECTION, Backup, Namespace};
use proto_failover::meridian::{
    backup::v1::{BackupStatus, CopyStatus, GapCause},
    failover::v1::{Problem, ProblemKind},
};
use proto_messages::time;

use crate::{context::FailoverDeps, records::Records};

/// For a state that release 0.6.0 has stored.
const LAG_MAX: Duration = Duration::from_secs(60);

pub(super) async fn read(
    deps: &FailoverDeps,
    namespaces: &[Arc<Namespace>],
    limit: Duration,
) -> Vec<BackupStatus> {
    let backups = namespaces.iter().filter_map(|n| Some((n, n.backup()?)));
    let reads = backups.map(|(namespace, backup)| read_one(deps, namespace, backup, limit));
    join_all(Vec::from_iter(reads)).await
}

async fn read_one(
    deps: &FailoverDeps,
    namespace: &Namespace,
    backup: Backup,
    limit: Duration,
) -> BackupStatus {
    let records = Records::<BackupStatus>::new(deps.records.clone(), BACKUP_STATUS_COLLECTION);
    let failed = |error: String| BackupStatus {
        error: format!("cannot read its state: {error}"),
        ..BackupStatus::default()
    };
    let stored = match tokio::time::timeout(limit, records.get(namespace.id.as_str())).await {
        Ok(Ok(stored)) => stored
            .filter(|stored| stored.uri == backup.uri)
            .unwrap_or_default(),
        Ok(Err(error)) => failed(error.to_string()),
        Err(_) => failed("the database did not respond in time".to_owned()),
    };
    // A time and not a flag, so that a job that has stopped cannot look healthy.
    let by_lag = (stored.latest_time).map(|at| time::from_proto(&at).plus(LAG_MAX));
    let until = (stored.current_until_time.as_ref().map(time::from_proto)).or(by_lag);
    BackupStatus {
        namespace: namespace.name.to_string(),
        uri: backup.uri,
        retention: Some(time::duration_to_proto(backup.retention)),
        is_current: !stored.needs_successor && Some(deps.now()) <= until,
        ..stored
    }
}

pub(super) fn problem(cluster: &str, backup: &BackupStatus) -> Option<Problem> {
    let has_loss = (backup.gaps.iter()).any(|gap| gap.cause() == GapCause::LostObjects);
    let state = match backup.latest_time {
        _ if backup.needs_successor => "has stopped",
        _ if backup.is_current && has_loss => "cannot restore some times",
        _ if backup.is_current && backup.error.is_empty() => return None,
        _ if backup.is_current => "is still current, but fails",
        Some(_) => "is behind",
        None => "cannot restore any time yet",
    };
    let cause = match backup.error.as_str() {
        "" if has_loss => {
            "objects are missing from its storage. `meridian namespace backup info` names the times"
        }
        "" => "the active cluster is still storing the runs, or a worker host is missing",
        error => error,
    };
    Some(Problem {
        kind: ProblemKind::Backup.into(),
        cluster: cluster.to_owned(),
        detail: format!("the backup of {} {state}: {cause}", backup.namespace),
    })
}

pub(super) fn copies(namespaces: &[Arc<Namespace>]) -> Vec<CopyStatus> {
    let inert = namespaces
        .iter()
        .filter(|namespace| namespace.is_inert_copy());
    let copies = inert.filter_map(|namespace| {
        let copy = namespace.copy.as_ref()?;
        Some(CopyStatus {
            namespace: namespace.name.to_string(),
            source_namespace: copy.source.name.to_string(),
            time: Some(time::to_proto(copy.time)),
            is_rehearsal: namespace.is_rehearsal(),
            is_filled: !namespace.is_filling(),
        })
    });
    copies.collect()
}
