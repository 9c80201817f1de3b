//! Admin RPCs for which there is nothing to do here; each says why.

use cluster_rpc::{guard::AuthenticatedPeer, status};
use proto_replication::temporal::server::api::adminservice::v1::{
    GetDlqReplicationMessagesRequest, GetReplicationMessagesRequest, MigrateScheduleRequest,
    ResendReplicationTasksRequest,
};
use tonic::Status;

use crate::{edge::ServeHere, frontend::Host};

/// A peer is told the reason: it is the one who can mend it.
impl ServeHere for GetReplicationMessagesRequest {
    fn is_for_clusters(&self, _: &Host, _: &AuthenticatedPeer) -> bool {
        true
    }

    async fn serve(self, _: &Host) -> Result<Self::Answer, Status> {
        Err(status::unimplemented(
            "this cluster supports only stream-based replication: enable history.enableReplicationStream in \
             the receiving cluster",
        ))
    }
}

impl ServeHere for GetDlqReplicationMessagesRequest {
    fn is_for_clusters(&self, _: &Host, _: &AuthenticatedPeer) -> bool {
        true
    }

    async fn serve(self, _: &Host) -> Result<Self::Answer, Status> {
        Err(status::unimplemented(
            "this cluster supports only stream-based replication: use MergeDLQTasks or `meridian replication \
             repair` to resend tasks",
        ))
    }
}

/// Temporal Server refuses it too, with these words.
impl ServeHere for ResendReplicationTasksRequest {
    async fn serve(self, _: &Host) -> Result<Self::Answer, Status> {
        Err(status::unimplemented(
            "ResendReplicationTasks is not implemented in AdminHandler",
        ))
    }
}

impl ServeHere for MigrateScheduleRequest {
    async fn serve(self, _: &Host) -> Result<Self::Answer, Status> {
        Err(status::unimplemented(
            "schedule migration is not supported: this server has only one scheduler",
        ))
    }
}
