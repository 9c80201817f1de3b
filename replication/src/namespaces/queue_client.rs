//! Reads a page of another cluster's namespace queue.

use namespaces::Outbox;
use proto_ids::ClusterName;
use proto_replication::temporal::server::api::{
    adminservice::v1::GetNamespaceReplicationMessagesRequest, replication::v1::ReplicationMessages,
};
use replication_peer::remotes::{Remotes, add_store, request};
use tonic::Status;

/// Messages of one answer. A Temporal Server sends a hundred at once.
const MESSAGES_MAX: usize = 1_000;

/// On the wire: no position.
pub(super) const UNKNOWN: i64 = -1;

/// A request for the messages after a position.
#[derive(Clone, Copy)]
pub(super) enum Pull {
    /// Acknowledges nothing.
    Peek(i64),
    /// Acknowledges the position. The source responds immediately, because callers wait for that
    /// acknowledgement.
    After(i64),
    /// Repeats an acknowledgement. The source may wait for a message.
    LongPoll(i64),
}

impl Pull {
    pub fn retrieved(self) -> i64 {
        let (Self::Peek(id) | Self::After(id) | Self::LongPoll(id)) = self;
        id
    }
}

pub(super) async fn fetch(
    remotes: &Remotes,
    source: &ClusterName,
    pull: Pull,
) -> Result<ReplicationMessages, Status> {
    let wanted = GetNamespaceReplicationMessagesRequest {
        last_retrieved_message_id: pull.retrieved(),
        last_processed_message_id: match pull {
            Pull::Peek(_) => UNKNOWN,
            Pull::After(id) | Pull::LongPoll(id) => id,
        },
        cluster_name: remotes.clusters().current_name().to_string(),
    };
    let mut admin = remotes.admin(source)?;
    let mut wanted = request(wanted);
    add_store(&mut wanted, remotes.clusters());
    if let Pull::LongPoll(_) = pull {
        wanted
            .metadata_mut()
            .insert(Outbox::LONG_POLL_HEADER, 1.into());
    }
    let answer = admin
        .get_namespace_replication_messages(wanted)
        .await?
        .into_inner();
    let messages = answer.messages.unwrap_or_default();
    let count = messages.replication_tasks.len();
    if count > MESSAGES_MAX {
        return Err(Status::invalid_argument(format!(
            "cluster {source} sent {count} namespace messages in one response; the limit is {MESSAGES_MAX}"
        )));
    }
    Ok(messages)
}
