//! The cluster at the other end of a stream, and the messages exchanged with it.

use std::sync::Arc;

use proto_ids::ClusterName;
use proto_replication::temporal::server::api::adminservice::v1::{
    StreamWorkflowReplicationMessagesRequest, StreamWorkflowReplicationMessagesResponse,
};
use tonic::Status;

use crate::confirmed_list::Versions;

/// The cluster at the other end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its name.
    pub name: ClusterName,
    /// The cluster id (UUID) of its store; empty when it could not be learned.
    pub incarnation: String,
    /// How many shards it has; tasks are sent to the one of them that the workflow belongs to.
    pub shard_count: i32,
    /// Whether it is a Temporal Server, which takes all of a task for a duplicate that begins with the start of a run that it has.
    pub is_temporal: bool,
    /// The synchronous namespaces whose digest the stream's headers have announced to it.
    pub announced: Arc<Versions>,
}

/// A message to the client, or why the stream ends.
pub type Outbound = Result<StreamWorkflowReplicationMessagesResponse, Status>;

/// A message from the client.
pub type Inbound = Result<StreamWorkflowReplicationMessagesRequest, Status>;
