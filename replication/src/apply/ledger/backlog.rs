//! Reports the ledger tasks that a shard has yet to finish.

use cluster_shard::{QueuedTask, Shard};
use proto_ids::Timestamp;
use proto_replication::meridian::replication::v1::{LedgerBacklog, ShardStatus};
use tonic::Status;

use super::{evidence::EventRange, lateness::DELAY};
use crate::apply::{context::Applier, status};

impl Applier {
    /// Covers every late event that the shard had committed before the call.
    pub(crate) async fn ledger_backlog(&self, shard: &Shard) -> Result<ShardStatus, Status> {
        let due = Timestamp::from_nanos(self.deps().clock.now_nanos()).plus(DELAY);
        let records_events = |task: &QueuedTask| EventRange::of(&task.task).is_some();
        let pending = shard.pending_timers(due, records_events).await;
        let mut backlog = LedgerBacklog::default();
        for task in pending.map_err(status::shard)? {
            let version = task.task.version.get();
            let lowest = backlog
                .lowest_versions
                .entry(task.run.namespace_id.to_string())
                .or_insert(version);
            *lowest = version.min(*lowest);
        }
        // Their versions are unknown, so they count against every failover.
        let spilled = shard.spilled_ledger_work().map_err(status::shard)?;
        (backlog.lowest_versions).extend(spilled.iter().map(|id| (id.to_string(), 0)));
        Ok(ShardStatus {
            shard_id: shard.id().get(),
            ledger_backlog: Some(backlog),
            ..Default::default()
        })
    }
}
