//! Waits until a cluster has what the frozen shards have written.

use std::time::Duration;

use proto_ids::mutant::{self, Mutant};
use proto_replication::meridian::replication::v1::{
    GetShardReplicationStatusResponse, NamespaceStatus, ShardStatus,
};
use replication_verify::completeness::Check;
use tokio::time::{Instant, timeout_at};

use super::receiver::Receiver;
use crate::operation::conclusion::Conclusion;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long deletions may be unacknowledged before the target is asked for its tombstones.
const TOMBSTONE_CHECK_INTERVAL: Duration = Duration::from_millis(200);

impl Receiver {
    /// Returns the evidence as a clause. Without a comparison, the operator has accepted that
    /// acknowledgements are enough.
    pub(super) async fn drain(&mut self, until: Instant) -> Result<String, Conclusion> {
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
        Ok(format!("{} {evidence}", self.to))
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
