//! Makes this cluster's shards send what a remote cluster is missing.

use std::collections::BTreeMap;

use cluster_runtime::rate::{Pacer, Rate};
use futures::{StreamExt, TryStreamExt, stream};
use proto_messages::temporal::api::common::v1::WorkflowExecution;
use proto_replication::{
    meridian::replication::v1::{FlushBufferedEventsRequest, RepeatDeletionsRequest},
    temporal::server::api::adminservice::v1::GenerateLastHistoryReplicationTasksRequest,
};
use replication_peer::comparison::PAGE;
use tokio::time::Instant;
use tonic::Code;

use super::Replicas;
use crate::{
    error::{ComparisonError, here},
    key::{Key, execution_of},
};

/// Runs that are resent concurrently, for each history host.
const SENT_AT_ONCE: usize = 16;

impl Replicas {
    /// Writes buffered events to history on shards that are frozen.
    pub async fn flush(&self, runs: &[Key], until: Instant) -> Result<(), ComparisonError> {
        let mut by_shard: BTreeMap<i32, Vec<WorkflowExecution>> = BTreeMap::new();
        for key in runs {
            let of_shard = by_shard.entry(self.shard_of(&key.0)).or_default();
            of_shard.push(execution_of(key));
        }
        for (shard_id, executions) in by_shard {
            for page in executions.chunks(PAGE) {
                let request = FlushBufferedEventsRequest {
                    shard_id,
                    namespace_id: self.peer.namespace_id.to_string(),
                    executions: page.to_vec(),
                };
                let flushed = self.shards.flush_buffered_events(request);
                match tokio::time::timeout_at(until, flushed).await {
                    Ok(Ok(_)) => {}
                    Ok(Err(status)) => return Err(here(shard_id, &status)),
                    Err(_) => {
                        let text = "timed out flushing buffered events";
                        return Err(ComparisonError::Interrupted(text.to_owned()));
                    }
                }
            }
        }
        Ok(())
    }

    /// Resends runs at an even rate; 0 means no limit. Returns how many were readable and sent.
    pub async fn resend(&self, runs: &[Key], per_second: f64) -> Result<i64, ComparisonError> {
        let pacer = &Pacer::default();
        let rate = Rate {
            per_second,
            burst: SENT_AT_ONCE as f64,
        };
        let sent: Vec<bool> = stream::iter(Vec::from_iter(runs.iter().map(execution_of)))
            .map(|run| async move {
                let turn = pacer.reserve(rate);
                if !turn.is_zero() {
                    tokio::time::sleep(turn).await;
                }
                self.send_one(Some(run)).await
            })
            .buffer_unordered(SENT_AT_ONCE * self.shards.shards_by_host().len())
            .try_collect()
            .await?;
        let sent = sent.into_iter().filter(|sent| *sent).count();
        Ok(i64::try_from(sent).unwrap_or(i64::MAX))
    }

    /// A cluster that has missed changes may have missed deletions, which no comparison finds.
    pub async fn repeat_deletions(&self) -> Result<(), ComparisonError> {
        for shard_id in 1..=self.shards.shard_count() {
            let namespace_id = self.peer.namespace_id.to_string();
            let request = RepeatDeletionsRequest {
                shard_id,
                namespace_id,
            };
            let repeated = self.shards.repeat_deletions(request).await;
            repeated.map_err(|status| here(shard_id, &status))?;
        }
        Ok(())
    }

    async fn send_one(&self, run: Option<WorkflowExecution>) -> Result<bool, ComparisonError> {
        let request = GenerateLastHistoryReplicationTasksRequest {
            namespace: self.peer.namespace.to_string(),
            execution: run,
            is_background: self.is_background,
            ..Default::default()
        };
        let (shards, id) = (&self.shards, self.peer.namespace_id.as_str());
        match shards
            .generate_last_history_replication_tasks(id, request)
            .await
        {
            Ok(_) => Ok(true),
            Err(status) if matches!(status.code(), Code::NotFound | Code::DataLoss) => Ok(false),
            Err(status) => {
                let text = format!("cannot resend a run: {}", status.message());
                Err(ComparisonError::Interrupted(text))
            }
        }
    }
}
