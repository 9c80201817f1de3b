//! The handles with which the roles call one another.

use cluster_membership::Membership;
use cluster_rpc::{ChannelOptions, Channels, HistoryClient, MatchingClient, ReplicationClient};

use super::{context::NodeContext, parallelism};
use crate::config::NodeConfig;

/// Handles on the internal services, wherever they are.
#[derive(Clone)]
pub(super) struct Clients {
    pub(super) channels: Channels,
    pub(super) history: HistoryClient,
    pub(super) matching: MatchingClient,
    pub(super) replication: ReplicationClient,
}

pub(super) fn connect(
    config: &NodeConfig,
    context: &NodeContext,
    membership: &Membership,
) -> Clients {
    let shards = context.clusters.current().shard_count;
    let channels = Channels::new(
        context.env.network.clone(),
        context.certificates.within.clone(),
        ChannelOptions {
            connections: parallelism::connections(context),
            is_simulated: context.env.is_simulated,
            ..ChannelOptions::within_cluster()
        },
    )
    .watched();
    if config.membership.alone {
        return Clients {
            channels,
            history: HistoryClient::local(shards),
            matching: MatchingClient::local(),
            replication: ReplicationClient::local(shards),
        };
    }
    Clients {
        history: HistoryClient::routed(membership.clone(), channels.clone(), shards),
        matching: MatchingClient::routed(membership.clone(), channels.clone()),
        replication: ReplicationClient::routed(membership.clone(), channels.clone(), shards),
        channels,
    }
}
