//! `dlq replay --shard` and `dlq purge --shard`. The task RPCs of the admin service cannot select a
//! shard, so these commands use its message RPCs.

use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use proto_messages::temporal::server::api::enums::v1::DeadLetterQueueType;
use proto_replication::temporal::server::api::adminservice::v1::{
    DescribeClusterRequest, MergeDlqMessagesRequest, PurgeDlqMessagesRequest,
};

use super::{Kind, QueueArgs};
use crate::connect::Server;

impl QueueArgs {
    /// Whether the command is limited to one shard. Namespace messages belong to no shard.
    pub(super) fn selects_shard(&self) -> bool {
        self.shard != 0 && self.kind != Kind::Namespace
    }

    /// Connects, and fails if the cluster does not have the selected shard.
    pub(super) async fn connect(&self) -> anyhow::Result<Server> {
        let server = self.global.connect.connect().await?;
        if self.selects_shard() {
            let request = DescribeClusterRequest::default();
            let cluster = server.admin().describe_cluster(request).await;
            let cluster = cluster.context(server.cannot("read the number of shards"))?;
            let cluster = cluster.into_inner();
            ensure!(
                self.shard <= cluster.history_shard_count,
                "shard {} does not exist: cluster {} has shards 1 to {}; correct or remove --shard",
                self.shard,
                cluster.cluster_name,
                cluster.history_shard_count
            );
        } else if self.shard != 0 {
            tell!("warning: --shard is ignored, because namespace messages have no shard");
        }
        Ok(server)
    }

    /// Fails if the server cannot replay or purge the selected shard by itself.
    pub(super) fn check_shard(&self) -> anyhow::Result<()> {
        match self.kind {
            _ if self.shard == 0 => Ok(()),
            Kind::Replication | Kind::Namespace => Ok(()),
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
