//! Asks a backup's log to admit the active cluster, and explains a refusal.

use cluster_runtime::terminal::shell_option;
use namespaces::Namespace;
use replication_backup_log::{
    admission::{Admission, Refusal},
    times,
};

use super::{log::Log, opening, status::Observation, writer::Writer};
use crate::{
    cursor,
    error::{Error, Result},
};

pub(super) enum Candidacy {
    Admitted(Box<Writer>),
    Pending(Box<Observation>),
}

pub(super) async fn apply(
    log: &mut Log,
    namespace: &Namespace,
    declared_after: Option<u64>,
) -> Result<Candidacy> {
    log.read().await?;
    if log.head().is_none() {
        // The setting can be stored without `PrepareBackup`.
        log.deps.check_apart(&namespace.id, log.uri())?;
    }
    let admission = log.admission(namespace, namespace.failover_version, declared_after);
    let observation = match admission.await? {
        Admission::Admit(ground) => {
            let opening = opening::open(log, namespace, ground)?;
            return Ok(Candidacy::Admitted(Box::new(Writer::new(log, opening))));
        }
        Admission::Wait => {
            let mut observation = Observation::of(log);
            observation.status.error = "this cluster has restarted or taken over, and waits up to \
                                        a minute to see whether another one writes the backup"
                .to_owned();
            observation
        }
        Admission::Refuse(refusal) => refused(log, namespace, refusal),
    };
    Ok(Candidacy::Pending(Box::new(observation)))
}

/// The times after the databases diverged are not this one's, so they are not reported.
fn refused(log: &Log, namespace: &Namespace, refusal: Refusal) -> Observation {
    let period =
        cursor::other_writers_period(&log.catalog, log.cursor(), namespace, log.deps.now());
    let period = period.unwrap_or_default();
    let cluster = &period.cluster;
    let cause = match refusal {
        Refusal::Behind => format!(
            "another database of cluster {cluster} has written it since this one, which is \
             probably a copy or was restored"
        ),
        Refusal::Deposed => format!(
            "cluster {cluster} writes it under a later failover version than this cluster knows"
        ),
        Refusal::Contested => {
            format!("cluster {cluster} has continued to write it since the namespace moved here")
        }
    };
    let mut observation = Observation::of(log);
    let status = &mut observation.status;
    let diverged = times::from_wire(period.after_time);
    if diverged < times::from_wire(status.earliest_time) {
        (status.earliest_time, status.latest_time) = (None, None);
    } else if diverged < times::from_wire(status.latest_time) {
        status.latest_time = period.after_time;
    }
    status.current_until_time = times::to_wire(diverged);
    status.needs_successor = true;
    observation.error = Some(Error::Refused(format!(
        "this cluster does not write the backup, because {cause}. Only if this cluster is the one \
         in production, run `meridian namespace backup succeed {}`",
        shell_option("--namespace", namespace.name.as_str())
    )));
    observation
}
