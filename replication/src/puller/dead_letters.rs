//! Tries dead letters again, since what was in their way may be gone: a run was repaired, or sent again by a comparison. What a peer had
//! no right to send waits for an operator.

use std::time::Duration;

use cluster_membership::Role;
use cluster_runtime::Key;
use proto_replication::meridian::replication::v1::DeadLetter;
use replication_peer::remotes;
use tonic::Code;

use super::context::PullerDeps;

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

/// Never returns.
pub(super) async fn keep_trying(deps: PullerDeps) {
    loop {
        let every = deps.settings.get(&RETRY_EVERY);
        tokio::time::sleep(if every.is_zero() { LOOK_EVERY } else { every }).await;
        if deps.settings.get(&RETRY_EVERY).is_zero() {
            continue;
        }
        let ring = deps.membership.ring(Role::Worker);
        for remote in deps.remotes.clusters().remotes() {
            let remote_cluster = remote.name.as_str();
            let owner = ring.owner(&format!("dead-letters/{remote_cluster}"));
            if !owner.is_some_and(|owner| deps.membership.is_me(owner))
                || !remotes::may_replicate(&remote, &deps.settings)
            {
                continue;
            }
            let is_allowed = |letter: &DeadLetter| !was_denied(&letter.reason);
            match deps
                .dead_letters
                .replay_if(remote_cluster, is_allowed, i64::MAX, &deps.replication)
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
                Err(error) => {
                    tracing::debug!(remote_cluster, %error, "dead letters cannot be tried now")
                }
            }
        }
    }
}
