//! Rolls a switchover back: ends the handover, so that writes resume in this cluster.

use std::time::Duration;

use namespaces::{
    Namespace, Refusal,
    rules::{Expected, Transition, Update},
};
use proto_replication::meridian::replication::v1::switchover_progress::Step;
use tokio::time::{Instant, sleep};

use super::{DEADLINE_SLACK, Run, Stop};

const RETRY_BACKOFF: Duration = Duration::from_millis(20);

impl Run {
    /// Retries until the handover that began at `paused` has expired. From then on, the worker
    /// service ends it.
    pub(super) async fn undo(&self, held: &Namespace, paused: Instant, mut reason: String) -> Stop {
        let expires = paused + self.max_pause + DEADLINE_SLACK;
        let mut ended = self.end_handover(held).await;
        while ended.is_err() && Instant::now() < expires {
            sleep(RETRY_BACKOFF).await;
            ended = self.end_handover(held).await;
        }
        self.unfreeze().await;
        let pause = paused.elapsed();
        let detail = match ended {
            Ok(()) => format!(
                "writes resumed in the original cluster after {} ms",
                pause.as_millis()
            ),
            Err(refusal) => {
                tracing::warn!(namespace = %held.name, %refusal, "cannot clear the handover state while \
                    rolling back the switchover; it expires at its deadline");
                let detail = format!(
                    "writes stay paused until the worker service can end the handover ({refusal})"
                );
                reason = format!("{reason}; {detail}");
                detail
            }
        };
        self.report(Step::Rollback, detail, None).await;
        Stop::Undo(reason, pause)
    }

    /// Reads the row again, because its settings may have changed during the handover.
    async fn end_handover(&self, held: &Namespace) -> Result<(), Refusal> {
        let stored = self.deps.manager.get_by_id(&held.id).await?;
        if !stored.is_in_planned_handover() || stored.pause != held.pause {
            return Ok(());
        }
        let wanted = Update::of(
            Transition::EndHandover,
            Expected::Version(stored.notification_version),
        );
        let updated = self.deps.manager.update(&stored.name, wanted).await;
        updated.map(drop)
    }
}
