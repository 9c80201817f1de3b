//! The job that pulls everything except histories from each remote cluster.

use std::fmt;

use cluster_jobs::{Jobs, KeyTask, KeyedJob, Next, Placement, Run, changed};
use namespaces::Clusters;
use proto_ids::ClusterName;
use replication_peer::tally::TallyKeeper;
use tokio::sync::watch;

use super::{NamespacePullerDeps, QueuePuller};
use crate::audit::AuditCopier;

struct NamespacePullers {
    clusters: Clusters,
    directory: watch::Receiver<u64>,
}

/// Each subject has its own task, because a pull of the namespace queue is a long poll.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    cluster: ClusterName,
    subject: Subject,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Namespaces,
    AuditLog,
    Tally,
}

struct PullTask {
    deps: NamespacePullerDeps,
    cluster: ClusterName,
    puller: Puller,
}

enum Puller {
    Namespaces(QueuePuller),
    AuditLog(AuditCopier),
    Tally(TallyKeeper),
}

/// Starts the job.
pub fn start(deps: NamespacePullerDeps, jobs: &Jobs) {
    let clusters = deps.remotes.clusters().clone();
    jobs.spawn_keyed(
        move || NamespacePullers {
            clusters: clusters.clone(),
            directory: clusters.watch(),
        },
        move |key| PullTask {
            deps: deps.clone(),
            cluster: key.cluster.clone(),
            puller: match key.subject {
                Subject::Namespaces => Puller::Namespaces(QueuePuller::new()),
                Subject::AuditLog => Puller::AuditLog(AuditCopier::default()),
                Subject::Tally => Puller::Tally(TallyKeeper::default()),
            },
        },
    );
}

impl KeyedJob for NamespacePullers {
    type Key = Key;

    const NAME: &'static str = "namespace-pullers";
    const PLACEMENT: Placement<Key> =
        Placement::ByKey(|key| format!("namespace-replication/{}", key.cluster));

    async fn keys(&mut self, _: &Run) -> Option<Vec<Key>> {
        let keys = self.clusters.remotes().into_iter().flat_map(|remote| {
            [Subject::Namespaces, Subject::AuditLog, Subject::Tally].map(|subject| Key {
                cluster: remote.name.clone(),
                subject,
            })
        });
        Some(keys.collect())
    }

    async fn woken(&mut self) {
        changed(&mut self.directory).await;
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = match self.subject {
            Subject::Namespaces => "namespaces",
            Subject::AuditLog => "audit-log",
            Subject::Tally => "tally",
        };
        write!(f, "{}/{subject}", self.cluster)
    }
}

impl KeyTask for PullTask {
    async fn round(&mut self, run: &Run) -> Next {
        let deps = &self.deps;
        let cluster = &self.cluster;
        match &mut self.puller {
            Puller::Namespaces(puller) => puller.round(deps, cluster, run).await,
            Puller::AuditLog(copier) => {
                let copies = &deps.audit_copies;
                copier.round(&deps.remotes, copies, cluster, run).await
            }
            Puller::Tally(keeper) => keeper.round(&deps.remotes, cluster, run).await,
        }
    }
}
