//! While writes are held back: every shard is frozen, and the target is waited for.

use std::time::Duration;

use proto_ids::mutant::{self, Mutant};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    FreezeNamespaceRequest, NamespaceStatus, switchover_progress::Step,
};
use replication_verify::completeness::{Check, Complete};
use tokio::time::Instant;

use super::{DEADLINE_SLACK, Run};

/// How often acknowledgements are looked at.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// How long deletions may be unacknowledged before the target is asked for its tombstones.
const TOMBSTONE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// That the namespace may change hands now: every shard is frozen and the target has everything, or an operator
/// takes responsibility for what is unknown. The flip demands one.
pub(super) enum Drained {
    /// By comparison.
    Compared(Complete),
    /// By acknowledgements alone, of a peer that offers nothing else, as the operator accepted.
    Acknowledged(Accepted),
}

/// Made by [`Run::drain`] only.
pub(super) struct Accepted(());

impl Drained {
    /// Runs that had to be waited for.
    pub(super) fn waited_for(&self) -> i64 {
        match self {
            Self::Compared(complete) => i64::try_from(complete.waited_for).unwrap_or(i64::MAX),
            Self::Acknowledged(Accepted(())) => 0,
        }
    }
}

impl Run {
    /// Shuts the namespace on every shard, then waits until the target has all that was written before.
    pub(super) async fn drain(
        &self,
        check: Option<&mut Check>,
        until: Instant,
    ) -> Result<Drained, String> {
        self.freeze(until).await?;
        let drained = match check {
            _ if mutant::is(Mutant::DrainSkipped) => Drained::Acknowledged(Accepted(())),
            Some(check) => {
                let complete = check.wait_until_complete(until).await;
                let complete = complete.map_err(|fault| fault.to_string())?;
                // A run that is gone here is not compared, and may still be open there.
                self.acknowledged(until, "deletions", |n| n.pending_deletions, Some(check))
                    .await?;
                Drained::Compared(complete)
            }
            None => {
                self.acknowledged(until, "changes", |n| n.pending_tasks, None)
                    .await?;
                Drained::Acknowledged(Accepted(()))
            }
        };
        let how = match &drained {
            Drained::Compared(_) => "has every write",
            Drained::Acknowledged(_) => "has acknowledged every task sent to it",
        };
        self.report(Step::Drain, format!("{} {how}", self.to), None)
            .await;
        Ok(drained)
    }

    async fn freeze(&self, until: Instant) -> Result<(), String> {
        let request = FreezeNamespaceRequest {
            namespace_id: self.namespace.id.to_string(),
            hold: Some(time::duration_to_proto(self.max_pause + DEADLINE_SLACK)),
            ..Default::default()
        };
        let frozen = tokio::time::timeout_at(until, self.deps.shards.freeze_all(&request)).await;
        let frozen = frozen.map_err(|_| "timed out pausing writes on the shards".to_owned())?;
        frozen.map_err(|(shard_id, status)| {
            format!(
                "cannot pause writes on shard {shard_id}: {}",
                status.message()
            )
        })
    }

    /// Waits until no task of a kind is unacknowledged on any shard. Other namespaces do not count, but
    /// their tasks can delay the acknowledgements. `tombstones` can confirm deletions without them.
    async fn acknowledged(
        &self,
        until: Instant,
        kind: &str,
        count: fn(&NamespaceStatus) -> i64,
        tombstones: Option<&Check>,
    ) -> Result<(), String> {
        let mut checked = Instant::now();
        loop {
            let status = tokio::time::timeout_at(until, self.standing()).await;
            let open = self.unacknowledged(&status.unwrap_or_default(), count);
            if open.is_ok_and(|open| open == 0) {
                return Ok(());
            }
            if let (Some(check), Ok(Ok(open))) = (tombstones, open.map(usize::try_from))
                && checked.elapsed() >= TOMBSTONE_CHECK_INTERVAL
            {
                let applied = tokio::time::timeout_at(until, check.has_applied_deletions(open));
                if applied.await == Ok(Ok(true)) {
                    return Ok(());
                }
                checked = Instant::now();
            }
            if Instant::now() + LOOK_EVERY >= until {
                let what = match open {
                    Ok(open) => format!("{open} unacknowledged {kind}"),
                    Err(reason) => reason.to_owned(),
                };
                return Err(format!(
                    "{} did not catch up within {:?}: {what}",
                    self.to, self.max_pause
                ));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}
