//! Purges the dead letters of a deleted canary namespace, and never those of another namespace.
//!
//! The admin API purges a queue from its head. A canary's message that is queued behind another
//! namespace's message therefore stays, and is reported.

use anyhow::{Context, ensure};
use proto_messages::temporal::server::api::{
    common::v1::{HistoryDlqKey, HistoryDlqTaskMetadata},
    enums::v1::DeadLetterQueueType,
};
use proto_replication::temporal::server::api::{
    adminservice::v1::{
        GetDlqMessagesRequest, GetDlqTasksRequest, PurgeDlqMessagesRequest, PurgeDlqTasksRequest,
    },
    replication::v1::replication_task::Attributes,
};
use scenarios_load::{client::CALL_TIMEOUT, connect::timed};
use tonic::Status;

use super::canary::{message, retry_if_shed};
use crate::workload::Side;

const PAGE_SIZE: i32 = 100;
/// Temporal's numbers of the task categories.
const REPLICATION: i32 = 3;
const OWN_TASKS: [(&str, i32); 3] = [("transfer", 1), ("timer", 2), ("visibility", 4)];

/// A dead-letter queue of one cluster.
struct Queue<'a> {
    side: &'a Side,
    /// The flags that select it in `meridian dlq`.
    flags: String,
    /// `None` for the queue of namespace changes.
    key: Option<HistoryDlqKey>,
}

/// Purges the namespace's messages in both clusters, and returns their number.
///
/// # Errors
///
/// Fails if a queue cannot be read or purged, or if messages of the namespace remain.
pub(super) async fn purge(sides: &[Side], namespace_id: &str) -> anyhow::Result<usize> {
    let (mut purged, mut remaining) = (0, Vec::new());
    for queue in sides.iter().flat_map(|side| Queue::all(side, sides)) {
        let name = format!("`{}` in {}", queue.flags, queue.side.cluster);
        let messages = retry_if_shed(|| queue.read()).await.map_err(message);
        let messages = messages.with_context(|| format!("cannot read the queue {name}"))?;
        let is_canary = |(_, id): &&(i64, String)| id == namespace_id;
        let head = Vec::from_iter(messages.iter().take_while(is_canary));
        if let Some((last_id, _)) = head.last() {
            let outcome = retry_if_shed(|| queue.purge_through(*last_id))
                .await
                .map_err(message);
            outcome.with_context(|| format!("cannot purge the queue {name}"))?;
        }
        purged += head.len();
        match messages[head.len()..].iter().filter(is_canary).count() {
            0 => {}
            count => remaining.push(format!("{count} in the queue {name}")),
        }
    }
    ensure!(
        remaining.is_empty(),
        "they are queued behind those of other namespaces: {}",
        remaining.join(", ")
    );
    Ok(purged)
}

impl<'a> Queue<'a> {
    fn all(side: &'a Side, sources: &[Side]) -> Vec<Self> {
        let queue = |flags, key| Self { side, flags, key };
        let key = |task_category, source: &str| HistoryDlqKey {
            task_category,
            source_cluster: source.to_owned(),
            ..Default::default()
        };
        let mut all = vec![queue("--kind namespace".to_owned(), None)];
        for (kind, category) in OWN_TASKS {
            all.push(queue(format!("--kind {kind}"), Some(key(category, ""))));
        }
        for Side { cluster, .. } in sources {
            let flags = format!("--source-cluster {cluster}");
            all.push(queue(flags, Some(key(REPLICATION, cluster))));
        }
        all
    }

    /// Returns the id and the namespace id of each message, in order.
    async fn read(&self) -> Result<Vec<(i64, String)>, Status> {
        let (mut admin, mut messages) = (self.side.admin(), Vec::new());
        let mut next_page_token = Default::default();
        loop {
            next_page_token = if self.key.is_some() {
                let request = GetDlqTasksRequest {
                    dlq_key: self.key.clone(),
                    page_size: PAGE_SIZE,
                    next_page_token,
                };
                let page = admin.get_dlq_tasks(timed(request, CALL_TIMEOUT)).await?;
                let page = page.into_inner();
                let tasks = page.dlq_tasks.into_iter().filter_map(|task| task.metadata);
                messages.extend(tasks.map(|task| (task.message_id, task.namespace_id)));
                page.next_page_token
            } else {
                let request = GetDlqMessagesRequest {
                    r#type: DeadLetterQueueType::Namespace.into(),
                    inclusive_end_message_id: i64::MAX,
                    maximum_page_size: PAGE_SIZE,
                    next_page_token,
                    ..Default::default()
                };
                let page = admin.get_dlq_messages(timed(request, CALL_TIMEOUT)).await?;
                let page = page.into_inner();
                for task in page.replication_tasks {
                    let namespace_id = match task.attributes {
                        Some(Attributes::NamespaceTaskAttributes(namespace)) => namespace.id,
                        _ => String::new(),
                    };
                    messages.push((task.source_task_id, namespace_id));
                }
                page.next_page_token
            };
            if next_page_token.is_empty() {
                return Ok(messages);
            }
        }
    }

    async fn purge_through(&self, message_id: i64) -> Result<(), Status> {
        let mut admin = self.side.admin();
        if self.key.is_none() {
            let request = PurgeDlqMessagesRequest {
                r#type: DeadLetterQueueType::Namespace.into(),
                inclusive_end_message_id: message_id,
                ..Default::default()
            };
            let purged = admin.purge_dlq_messages(timed(request, CALL_TIMEOUT));
            return purged.await.map(drop);
        }
        let request = PurgeDlqTasksRequest {
            dlq_key: self.key.clone(),
            inclusive_max_task_metadata: Some(HistoryDlqTaskMetadata {
                message_id,
                ..Default::default()
            }),
        };
        let purged = admin.purge_dlq_tasks(timed(request, CALL_TIMEOUT));
        purged.await.map(drop)
    }
}
