//! Replaying dead letters: those from another cluster are applied, those to another one go into the stream again.

use cluster_rpc::ReplicationClient;
use proto_messages::Wire;
use proto_replication::{
    meridian::replication::v1::{ApplyRequest, DeadLetter},
    temporal::server::api::{
        adminservice::v1::{AddTasksRequest, add_tasks_request},
        replication::v1::ReplicationTask,
    },
};
use schema_store::StoreError;
use tonic::Status;

use super::{CATEGORY, DlqEntry, ReplicationDlq};
use crate::wire;

/// How a replay went.
#[derive(Clone, Debug, Default)]
pub struct Replayed {
    /// Entries whose effect is durable; they left the queue.
    pub done: i64,
    /// The last place looked at.
    pub last_id: i64,
    /// Entries that failed again, with the reason; they stay.
    pub failed: Vec<(i64, String)>,
}

impl ReplicationDlq {
    /// Replays entries of one shard (0: of all) up to and including `through`, in order.
    pub async fn replay(
        &self,
        source: &str,
        shard: i32,
        through: i64,
        client: &ReplicationClient,
    ) -> Result<Replayed, StoreError> {
        let is_meant = |entry: &DeadLetter| shard == 0 || entry.shard_id == shard;
        self.replay_if(source, is_meant, through, client).await
    }

    /// The same for entries of any kind.
    pub async fn replay_if(
        &self,
        source: &str,
        is_meant: impl Fn(&DeadLetter) -> bool,
        through: i64,
        client: &ReplicationClient,
    ) -> Result<Replayed, StoreError> {
        let mut replayed = Replayed::default();
        loop {
            let page = self.read(source, replayed.last_id, 100).await?;
            let is_last = page.len() < 100;
            for DlqEntry { id, entry } in page {
                if id > through {
                    return Ok(replayed);
                }
                replayed.last_id = id;
                if !is_meant(&entry) {
                    continue;
                }
                // A task that could not be decoded may be readable to a newer release.
                let task = match entry.undecoded_task.is_empty() {
                    true => entry.task,
                    false => match ReplicationTask::from_wire(entry.undecoded_task) {
                        Ok(task) => Some(task),
                        Err(error) => {
                            let reason = format!("cannot decode the task: {error}");
                            replayed.failed.push((id, reason));
                            continue;
                        }
                    },
                };
                let played = match source == self.own.as_str() {
                    true => send_again(client, entry.source_shard_id, task).await,
                    false => {
                        let request = ApplyRequest {
                            shard_id: entry.shard_id,
                            source_cluster: entry.source_cluster,
                            source_shard_id: entry.source_shard_id,
                            task,
                            replay: true,
                            was_collected: false,
                        };
                        client.apply(request).await.map(|_| ())
                    }
                };
                match played {
                    Ok(()) => {
                        self.queues
                            .queue_delete(&self.queue_name(source), id, id)
                            .await?;
                        replayed.done += 1;
                    }
                    Err(status) => replayed.failed.push((id, status.message().to_owned())),
                }
            }
            if is_last {
                return Ok(replayed);
            }
        }
    }
}

/// Puts a row that was set aside into its shard's stream again.
async fn send_again(
    client: &ReplicationClient,
    shard_id: i32,
    task: Option<ReplicationTask>,
) -> Result<(), Status> {
    let raw = task.and_then(|task| task.raw_task_info).unwrap_or_default();
    let task = add_tasks_request::Task {
        category_id: CATEGORY,
        blob: Some(wire::blob(raw.to_wire())),
    };
    let request = AddTasksRequest {
        shard_id,
        tasks: vec![task],
    };
    client.add_tasks(request).await.map(|_| ())
}
