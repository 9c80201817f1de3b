//! The last task that a stream has received, which shows whether the sender's database lost commits.
//!
//! A sender sends only durable tasks. It returns its cluster id when a stream opens, and the receiver
//! sends that id and its highest task id when it reconnects. Temporal and earlier releases send
//! neither header and ignore both.
//!
//! The receiver stores the task when a connection ends, so the evidence survives its own restart.

use proto_ids::TaskId;
use tonic::{
    Status,
    metadata::{AsciiMetadataValue, MetadataMap},
};

use crate::{dlq::unavailable, remotes::Remotes, route::StreamKey, tally::ID_LENGTH_MAX};

/// Response header: the sender's cluster id.
const SENDER_ID: &str = "meridian-server-cluster-uuid";
/// Request header: `CLUSTER_ID/TASK_ID`.
const LAST_TASK: &str = "meridian-last-received-task";
/// Positions in a queue without messages, by the sender's cluster id and the stream's shards.
const STORED: &str = "last-received-task";

/// The highest task id that one stream has received from one database.
#[derive(Clone, Debug, Default)]
pub struct LastTask {
    /// Empty if the sender returned none.
    cluster_id: String,
    task_id: Option<TaskId>,
}

impl LastTask {
    /// Reads the response headers of a new connection. Forgets the task of another database.
    pub fn connect(&mut self, response: &MetadataMap) {
        let id = response.get(SENDER_ID).and_then(|id| id.to_str().ok());
        let id = id.filter(|id| id.len() <= ID_LENGTH_MAX).unwrap_or("");
        if id != self.cluster_id {
            id.clone_into(&mut self.cluster_id);
            self.task_id = None;
        }
    }

    /// Records a received task.
    pub fn receive(&mut self, task_id: TaskId) {
        self.task_id = self.task_id.max(Some(task_id));
    }

    /// Returns the stored task of the connected database, unless a task is known already.
    pub async fn load(
        &self,
        remotes: &Remotes,
        stream: &StreamKey,
    ) -> Result<Option<TaskId>, Status> {
        let (Some(tallies), Some(key), None) = (remotes.tallies(), self.key(stream), self.task_id)
        else {
            return Ok(None);
        };
        let stored = tallies.store.queue_ack_get(STORED, &key).await;
        Ok(stored.map_err(unavailable)?.map(TaskId::new))
    }

    /// Stores the task, unless it is `saved`. Returns the task that is stored afterwards.
    pub async fn save(
        &self,
        remotes: &Remotes,
        stream: &StreamKey,
        saved: Option<TaskId>,
    ) -> Option<TaskId> {
        let (tallies, key, task_id) = (remotes.tallies()?, self.key(stream)?, self.task_id?);
        if saved != Some(task_id) {
            // The health check reports an unavailable store, and the next call retries.
            tallies
                .store
                .queue_ack_set(STORED, &key, task_id.get())
                .await
                .ok()?;
        }
        Some(task_id)
    }

    fn key(&self, stream: &StreamKey) -> Option<String> {
        let (id, StreamKey { client, server }) = (&self.cluster_id, stream);
        (!id.is_empty())
            .then(|| format!("{}/{id}/{}/{}", server.cluster, server.shard, client.shard))
    }

    /// Adds the task to the request headers of the next connection.
    pub fn to_headers(&self, request: &mut MetadataMap) {
        if let Some(task_id) = self.task_id.filter(|_| !self.cluster_id.is_empty()) {
            let value = format!("{}/{}", self.cluster_id, task_id.get());
            insert(request, LAST_TASK, &value);
        }
    }
}

/// Adds the sender's cluster id to the response headers of a stream.
pub fn add_sender_id(response: &mut MetadataMap, cluster_id: &str) {
    insert(response, SENDER_ID, cluster_id);
}

/// Returns the last task that the caller has received from the database with this cluster id.
pub fn received_from(request: &MetadataMap, cluster_id: &str) -> Option<TaskId> {
    let (id, task_id) = request.get(LAST_TASK)?.to_str().ok()?.rsplit_once('/')?;
    let task_id: i64 = task_id.parse().ok()?;
    (id == cluster_id && (1..i64::MAX).contains(&task_id)).then_some(TaskId::new(task_id))
}

fn insert(headers: &mut MetadataMap, name: &'static str, value: &str) {
    if let Ok(value) = AsciiMetadataValue::try_from(value) {
        headers.insert(name, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn connect(last: &mut LastTask, cluster_id: &str) {
        let mut response = MetadataMap::new();
        add_sender_id(&mut response, cluster_id);
        last.connect(&response);
    }

    fn reported(last: &LastTask, cluster_id: &str) -> Option<TaskId> {
        let mut request = MetadataMap::new();
        last.to_headers(&mut request);
        received_from(&request, cluster_id)
    }

    #[test]
    fn the_highest_task_applies_only_to_the_database_that_sent_it() {
        let mut last = LastTask::default();
        connect(&mut last, "old");
        last.receive(TaskId::new(9));
        connect(&mut last, "old");
        last.receive(TaskId::new(7));
        assert_eq!(reported(&last, "old"), Some(TaskId::new(9)));
        assert_eq!(reported(&last, "new"), None);
        connect(&mut last, "new");
        assert_eq!(reported(&last, "new"), None);
    }

    #[test]
    fn an_invalid_header_is_ignored() {
        for value in ["id", "id/", "id/x", "id/0", "id/9223372036854775807"] {
            let mut request = MetadataMap::new();
            insert(&mut request, LAST_TASK, value);
            assert_eq!(received_from(&request, "id"), None, "{value}");
        }
    }
}
