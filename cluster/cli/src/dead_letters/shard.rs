//! `dlq replay --shard` and `dlq purge --shard`. The task RPCs of the admin service cannot select a
//! shard, so these commands use its message RPCs.

use std::process::ExitCode;

use anyhow::{Context, bail};
use proto_messages::temporal::server::api::{
    adminservice::v1::{MergeDlqMessagesRequest, PurgeDlqMessagesRequest},
    enums::v1::DeadLetterQueueType,
};

use super::{Kind, QueueArgs};
use crate::connect::Server;

impl QueueArgs {
    /// Whether the command is limited to one shard. Namespace messages belong to no shard.
    pub(super) fn selects_shard(&self) -> bool {
        self.shard != 0 && self.kind != Kind::Namespace
    }

    /// Fails if the server cannot replay or purge the selected shard by itself.
    pub(super) fn check_shard(&self) -> anyhow::Result<()> {
        match self.kind {
            _ if self.shard == 0 => Ok(()),
            Kind::Replication => Ok(()),
            Kind::Namespace => {
                tell!("warning: --shard is ignored, because namespace messages have no shard");
                Ok(())
            }
            _ => bail!(
                "only replication tasks can be replayed or purged by shard; remove --shard, or limit the messages with --last-message-id"
            ),
        }
    }
}

/// Replays the replication tasks of one shard.
pub(super) async fn replay(server: &Server, args: &QueueArgs) -> anyhow::Result<ExitCode> {
    let request = MergeDlqMessagesRequest {
        r#type: DeadLetterQueueType::Replication as i32,
        shard_id: args.shard,
        source_cluster: args.key()?.source_cluster,
        inclusive_end_message_id: args.last_message_id,
        ..Default::default()
    };
    let replayed = server.admin().merge_dlq_messages(request).await;
    replayed.with_context(|| format!("replay the messages of shard {}", args.shard))?;
    tell!("replayed the messages of shard {}", args.shard);
    Ok(ExitCode::SUCCESS)
}

/// Deletes the replication tasks of one shard.
pub(super) async fn purge(server: &Server, args: &QueueArgs) -> anyhow::Result<()> {
    let request = PurgeDlqMessagesRequest {
        r#type: DeadLetterQueueType::Replication as i32,
        shard_id: args.shard,
        source_cluster: args.key()?.source_cluster,
        inclusive_end_message_id: args.last_message_id,
    };
    let purged = server.admin().purge_dlq_messages(request).await;
    purged.with_context(|| format!("purge the messages of shard {}", args.shard))?;
    Ok(())
}
