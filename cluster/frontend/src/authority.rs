//! Changes a namespace with the authority of its caller.

use cluster_authorization::Caller;
use cluster_rpc::{guard::Callers, status};
use namespaces::{ChangeNote, Manager, Refusal, rules::Authority};
use proto_rpcs::Rpc;
use tonic::{Request, Status};

use crate::{frontend::Host, limits, refusal};

/// In the extensions of a call that another cluster may make under its own identity.
#[derive(Clone, Copy)]
pub(crate) struct CallsAsCluster;

impl Host {
    /// Runs `change` for a caller that is already authorized for the namespace.
    ///
    /// Only the transaction knows whether the change needs a cluster admin. So it is first attempted
    /// without, and the authorizer, which logs its refusals, is asked only if that is refused.
    pub(crate) async fn change_as<T, F>(
        &self,
        request: &Request<()>,
        rpc: &Rpc,
        namespace: &str,
        change: impl Fn(Manager) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Refusal>>,
    {
        let extensions = request.extensions();
        let note = extensions.get::<ChangeNote>();
        let manager = self.manager_for(request.metadata());
        let attempt = |authority| change(manager.for_client(authority, note.cloned()));
        let result = match extensions.get::<Caller>() {
            _ if extensions.get::<CallsAsCluster>().is_some() => attempt(Authority::Peer).await,
            None if self.is_authorized => {
                return Err(status::unauthorized("the caller is not authenticated"));
            }
            None if extensions.get() == Some(&Callers::Anybody) => {
                match attempt(Authority::Anonymous).await {
                    Err(Refusal::NeedsClusterAdmin(change)) => {
                        return Err(Status::permission_denied(format!(
                            "{change} is disabled on this port, because it is reachable from other \
                             machines and does not authenticate callers. Use the port in \
                             services.frontend.rpc.peerPort, or set \
                             global.tls.frontend.server.requireClientAuth"
                        )));
                    }
                    result => result,
                }
            }
            None => attempt(Authority::ClusterAdmin).await,
            Some(caller) => {
                let is_reserved = self
                    .limits(namespace)
                    .is_on(&limits::FAILOVER_BY_CLUSTER_ADMIN);
                let may_fail_over = !is_reserved;
                match attempt(Authority::Tenant { may_fail_over }).await {
                    Err(Refusal::NeedsClusterAdmin(_)) => {
                        Box::pin(caller.check_for_cluster(rpc)).await?;
                        attempt(Authority::ClusterAdmin).await
                    }
                    result => result,
                }
            }
        };
        result.map_err(refusal::of_change)
    }
}
