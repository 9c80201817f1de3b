//! Keeps a deposed cluster from giving final responses for a synchronous namespace.
//!
//! A write is safe, because a standby that has taken over does not confirm it. A query, a rejection,
//! or a success that writes nothing needs no confirmation, and could come from outdated state. Such
//! a response leaves only if the standby reports that it has not taken over.
//!
//! Any report from after the call's arrival will do. Shards reveal only confirmed state, so the
//! response was then true at some time between the arrival and a takeover.

use std::{pin::pin, time::Duration};

use cluster_rpc::status;
use namespaces::{Namespace, PeerVersions};
use proto_ids::{
    ClusterName,
    mutant::{self, Mutant},
};
use proto_messages::temporal::api::errordetails::v1::NamespaceNotActiveFailure;
use proto_rpcs::Fence;
use tokio::time::sleep;
use tonic::{Code, Status};

use super::rpc::Ended;
use crate::frontend::Host;

const RETRY_BACKOFF: Duration = Duration::from_millis(250);

impl Host {
    /// Returns the confirming standby, if the namespace is synchronous and active in this cluster.
    pub(super) fn standby_to_check<'a>(&self, namespace: &'a Namespace) -> Option<&'a ClusterName> {
        let standby = namespace.confirming_standby()?;
        let is_active = namespace.is_active_in(&self.clusters.current_name());
        (is_active && !mutant::is(Mutant::DeposedClusterResponds)).then_some(standby)
    }

    /// Returns the result of `serving`, or a retryable error if a takeover may have made it untrue.
    pub(super) async fn fenced(
        &self,
        namespace: &Namespace,
        standby: &ClusterName,
        fence: Fence,
        serving: impl Future<Output = Ended>,
    ) -> Result<Ended, Status> {
        let mut check = pin!(self.check_still_active(namespace, standby));
        let mut serving = pin!(serving);
        // A check that is certain to be needed runs beside the call, so it adds no round trip.
        let ended = tokio::select! {
            biased;
            ended = &mut serving => ended,
            checked = &mut check, if fence == Fence::Always => {
                checked?;
                return Ok(serving.await);
            }
        };
        match &ended {
            Ended::Answered(Ok(_)) if fence == Fence::Always => check.await?,
            Ended::Answered(Err(error)) if is_final(error) => check.await?,
            _ => {}
        }
        Ok(ended)
    }

    async fn check_still_active(
        &self,
        namespace: &Namespace,
        standby: &ClusterName,
    ) -> Result<(), Status> {
        let their_version = async {
            loop {
                match self.remotes.failover_version(standby, &namespace.id).await {
                    Some(version) => return version,
                    None => sleep(RETRY_BACKOFF).await,
                }
            }
        };
        let is_active = tokio::select! {
            biased;
            version = their_version => version <= namespace.failover_version,
            () = self.registry.until_alone(namespace) => true,
            () = sleep(namespace.without_standby().version_check()) => false,
        };
        if is_active {
            return Ok(());
        }
        Err(status::unavailable(format!(
            "standby cluster {standby} has not confirmed that the synchronous namespace {} is \
             still active in this cluster. The request may have taken effect; retry it",
            namespace.name
        )))
    }
}

/// Whether the error can depend on the namespace's state, and neither SDKs nor this host retry it.
fn is_final(error: &Status) -> bool {
    match error.code() {
        Code::Unavailable
        | Code::DeadlineExceeded
        | Code::Cancelled
        | Code::Aborted
        | Code::ResourceExhausted => false,
        _ => status::decode_detail::<NamespaceNotActiveFailure>(error).is_none(),
    }
}
