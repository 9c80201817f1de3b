//! Tries dead letters again, since what was in their way may be gone: a run was repaired, or sent again by a comparison. What a peer had
//! no right to send waits for an operator.

use std::time::Duration;

use cluster_jobs::{Job, Next, Run};
use cluster_rpc::ReplicationClient;
use cluster_runtime::{Key, Settings};
use namespaces::Clusters;
use proto_replication::meridian::replication::v1::DeadLetter;
use replication_peer::{dlq::ReplicationDlq, remotes};
use tonic::Code;

/// How often dead letters are tried again.
pub static RETRY_EVERY: Key<Duration> = Key::new(
    "history.replicationDlqRetryInterval",
    Duration::from_secs(600),
    "How often replication tasks in the dead-letter queue are retried. 0 disables automatic retries.",
);

/// How often the setting is looked at while it says never.
const LOOK_EVERY: Duration = Duration::from_secs(60);

/// Whether a dead letter's reason is that its sender had no right to send it.
pub(crate) fn was_denied(reason: &str) -> bool {
    reason.starts_with(&format!("{:?}", Code::PermissionDenied))
}

#[derive(Clone)]
pub(super) struct DeadLetterRetry {
    pub dead_letters: ReplicationDlq,
    pub clusters: Clusters,
    pub replication: ReplicationClient,
    pub settings: Settings,
}

impl DeadLetterRetry {
    fn after_interval(&self) -> Next {
        let every = self.settings.get(&RETRY_EVERY);
        Next::After(if every.is_zero() { LOOK_EVERY } else { every })
    }
}

impl Job for DeadLetterRetry {
    const NAME: &'static str = "dead-letter-retry";

    fn first_run(&self) -> Next {
        self.after_interval()
    }

    async fn run(&mut self, run: &Run) -> Next {
        if self.settings.get(&RETRY_EVERY).is_zero() {
            run.skipped();
            return self.after_interval();
        }
        for remote in self.clusters.remotes() {
            let remote_cluster = remote.name.as_str();
            if !run.owns(&format!("dead-letters/{remote_cluster}"))
                || !remotes::may_replicate(&remote, &self.settings)
            {
                continue;
            }
            let is_allowed = |letter: &DeadLetter| !was_denied(&letter.reason);
            match self
                .dead_letters
                .replay_if(remote_cluster, is_allowed, i64::MAX, &self.replication)
                .await
            {
                Ok(tried) if tried.done == 0 => {}
                Ok(tried) => {
                    tracing::info!(
                        remote_cluster,
                        tried.done,
                        "replayed tasks from the dead-letter queue"
                    )
                }
                Err(error) => run.failed(format!("cluster {remote_cluster}: {error}")),
            }
        }
        self.after_interval()
    }
}
