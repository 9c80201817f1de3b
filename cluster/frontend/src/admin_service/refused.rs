//! Admin RPCs for which there is nothing to do here; each says why.

use cluster_rpc::{guard::AuthenticatedPeer, status};
use proto_messages::temporal::server::api::adminservice::v1::{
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
            "this cluster replicates by streams alone: leave history.enableReplicationStream on in the cluster that pulls",
        ))
    }
}

impl ServeHere for GetDlqReplicationMessagesRequest {
    fn is_for_clusters(&self, _: &Host, _: &AuthenticatedPeer) -> bool {
        true
    }

    async fn serve(self, _: &Host) -> Result<Self::Answer, Status> {
        Err(status::unimplemented(
            "this cluster replicates by streams alone: MergeDLQTasks, or `meridian replication repair`, has tasks sent again",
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
            "this server has one scheduler: there is no other to move a schedule to",
        ))
    }
}
