//! The write pause: freezes every shard, and waits until the target has what they have written.

use std::time::Duration;

use proto_ids::mutant::{self, Mutant};
use proto_messages::time;
use proto_replication::meridian::replication::v1::{
    FreezeNamespaceRequest, GetShardReplicationStatusResponse, NamespaceStatus, ShardStatus,
    UnfreezeNamespaceRequest, switchover_progress::Step,
};
use replication_verify::completeness::Check;
use tokio::time::{Instant, timeout_at};

use super::Handover;
use crate::operation::conclusion::Conclusion;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long deletions may be unacknowledged before the target is asked for its tombstones.
const TOMBSTONE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

impl Handover {
    pub(super) async fn freeze(&mut self) -> Result<(), Conclusion> {
        let request = FreezeNamespaceRequest {
            namespace_id: self.namespace.id.to_string(),
            hold: Some(time::duration_to_proto(self.lifetime())),
            ..Default::default()
        };
        let until = self.write_pause().drain_deadline;
        match timeout_at(until, self.cluster.shards.freeze_all(&request)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err((shard_id, status))) => Err(Conclusion::refused(format!(
                "cannot pause writes on shard {shard_id}: {}",
                status.message()
            ))),
            Err(_) => Err(Conclusion::refused(
                "timed out pausing writes on the shards",
            )),
        }
    }

    /// Without a comparison, the operator has accepted that acknowledgements are enough.
    pub(super) async fn drain(&mut self) -> Result<(), Conclusion> {
        let until = self.write_pause().drain_deadline;
        let evidence = if mutant::is(Mutant::DrainSkipped) {
            "was not waited for"
        } else if self.completeness.is_some() {
            self.drained_runs = self.check.wait_until_complete(until).await?.waited_for;
            // A run that is deleted here is not compared, and may still be open in the target.
            self.acknowledged(
                until,
                "deletions",
                |n| n.pending_deletions,
                Some(&self.check),
            )
            .await?;
            "has every write"
        } else {
            self.acknowledged(until, "changes", |n| n.pending_tasks, None)
                .await?;
            "has acknowledged every task sent to it"
        };
        self.progress
            .report(Step::Drain, format!("{} {evidence}", self.to))
            .await;
        Ok(())
    }

    /// Lifts the barrier on every host. A host that is missed lifts it by itself.
    pub(super) async fn unfreeze(&self) {
        let lifts = self
            .cluster
            .shards
            .shards_by_host()
            .into_iter()
            .map(|shards| {
                let request = UnfreezeNamespaceRequest {
                    shard_id: shards[0],
                    namespace_id: self.namespace.id.to_string(),
                };
                self.cluster.shards.unfreeze_namespace(request)
            });
        for lifted in futures::future::join_all(lifts).await {
            if let Err(status) = lifted {
                tracing::info!(namespace = %self.namespace.name, reason = status.message(), "cannot resume writes on a shard; the shard resumes them automatically");
            }
        }
    }

    /// Waits until no task of a kind is unacknowledged on any shard. Other namespaces do not count, but
    /// their tasks can delay the acknowledgements. `tombstones` can confirm deletions without them.
    async fn acknowledged(
        &self,
        until: Instant,
        kind: &str,
        count: fn(&NamespaceStatus) -> i64,
        tombstones: Option<&Check>,
    ) -> Result<(), Conclusion> {
        let mut checked = Instant::now();
        loop {
            let status = timeout_at(until, self.count_pending()).await;
            let open = self.unacknowledged(&status.unwrap_or_default(), count);
            if open.is_ok_and(|open| open == 0) {
                return Ok(());
            }
            if let (Some(check), Ok(Ok(open))) = (tombstones, open.map(usize::try_from))
                && checked.elapsed() >= TOMBSTONE_CHECK_INTERVAL
            {
                let applied = timeout_at(until, check.has_applied_deletions(open));
                if applied.await == Ok(Ok(true)) {
                    return Ok(());
                }
                checked = Instant::now();
            }
            if Instant::now() + POLL_INTERVAL >= until {
                let what = match open {
                    Ok(open) => format!("{open} unacknowledged {kind}"),
                    Err(reason) => reason.to_owned(),
                };
                return Err(Conclusion::refused(format!(
                    "{} did not catch up within {:?}: {what}",
                    self.to, self.max_pause
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Changes of this namespace that the target has not acknowledged, if every shard has reported.
    fn unacknowledged(
        &self,
        status: &GetShardReplicationStatusResponse,
        count: fn(&NamespaceStatus) -> i64,
    ) -> Result<i64, &'static str> {
        let (id, to) = (self.namespace.id.as_str(), self.to.as_str());
        let reports = |s: &ShardStatus| {
            let mut readers = s.remotes.iter().filter(|r| r.cluster == to).peekable();
            readers.peek().is_some() && readers.all(|r| r.ever_connected)
        };
        if status.shards.iter().filter(|s| reports(s)).count()
            < self.cluster.shards.shard_count() as usize
        {
            return Err("some shards did not report their replication progress");
        }
        let ours = status.namespaces.iter();
        let mut ours = ours.filter(|n| n.namespace_id == id && n.cluster == to);
        ours.try_fold(0, |sum, n| match n.at_least {
            true => Err("too many tasks are pending to count them"),
            false => Ok(sum + count(n)),
        })
    }
}
