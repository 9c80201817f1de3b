//! Writes buffered events to history during a handover, so that the last comparison covers them.

use cluster_core::component::workflow_task::FlushBufferedEvents;
use cluster_shard::{Shard, Txn};
use proto_ids::{ClusterName, NamespaceId, RunKey};
use proto_replication::meridian::replication::v1::{
    FlushBufferedEventsRequest, FlushBufferedEventsResponse,
};
use tonic::Status;

use super::keys::keys;
use crate::{apply::status, service::ReplicationHost};

impl ReplicationHost {
    /// Writes buffered events of held runs to history, so that they replicate before the namespace changes hands.
    pub(in crate::service) async fn flush_buffered(
        &self,
        request: FlushBufferedEventsRequest,
    ) -> Result<FlushBufferedEventsResponse, Status> {
        let shard = self.shard(request.shard_id).await?;
        let namespace_id = NamespaceId::new(&request.namespace_id);
        if !self.deps.shards.is_frozen(&namespace_id) {
            return Err(Status::failed_precondition(
                "buffered events can be flushed only while the namespace is in handover",
            ));
        }
        let mut events = 0;
        for key in keys(&request.namespace_id, &request.executions)? {
            events += flush(&shard, &key, &self.deps.clusters.current_name()).await?;
        }
        Ok(FlushBufferedEventsResponse { events })
    }
}

async fn flush(shard: &Shard, key: &RunKey, here: &ClusterName) -> Result<i32, Status> {
    let done = shard
        .replicate(
            &key.namespace_id,
            &key.workflow_id,
            async |txn: &mut Txn| {
                // After a forced failover, the namespace's version belongs to another cluster.
                if !txn.namespace().is_active_in(here) {
                    let text = "the namespace has failed over during its handover";
                    return Err(Status::failed_precondition(text));
                }
                let context = txn.decision_context();
                let run = txn.run(&key.run_id).await.map_err(status::shard)?;
                let Some(run) = run.filter(|run| run.is_running() && !run.buffered.is_empty())
                else {
                    return Ok(0);
                };
                let events = i32::try_from(run.buffered.len()).unwrap_or(i32::MAX);
                match run.handle(FlushBufferedEvents, &context.borrowed()) {
                    Ok(transition) => {
                        txn.put(&key.run_id, transition).map_err(status::shard)?;
                        Ok(events)
                    }
                    Err(refusal) => {
                        txn.invalidate();
                        Err(Status::failed_precondition(format!(
                            "cannot flush buffered events of {key}: {refusal:?}"
                        )))
                    }
                }
            },
        )
        .await;
    done.map_err(|error| match error {
        cluster_shard::TxnError::Decided(status) => status,
        cluster_shard::TxnError::Shard(error) => status::shard(error),
        other => Status::unavailable(other.to_string()),
    })
}
