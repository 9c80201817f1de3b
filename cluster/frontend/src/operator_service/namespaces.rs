//! DeleteNamespace. The worker role removes what the namespace holds.

use cluster_rpc::status;
use namespaces::Refusal;
use proto_messages::{
    temporal::api::operatorservice::v1::{DeleteNamespaceRequest, DeleteNamespaceResponse},
    time,
};
use tonic::Status;

use crate::{edge::ServeHere, frontend::Host, limits, refusal, validate};

impl ServeHere for DeleteNamespaceRequest {
    async fn serve(self, host: &Host) -> Result<DeleteNamespaceResponse, Status> {
        let (name, id) = (self.namespace.as_str(), self.namespace_id.as_str());
        validate::storable("Namespace", name)?;
        validate::storable("NamespaceId", id)?;
        let found = match (name.is_empty(), id.is_empty()) {
            (false, false) => {
                return Err(status::invalid_argument(
                    "Only one of namespace name or Id should be set on request.",
                ));
            }
            (true, true) => {
                return Err(status::invalid_argument(
                    "namespace or namespace ID is required",
                ));
            }
            (false, true) => host.manager.get(&name.into()).await,
            (true, false) => host.manager.get_by_id(&id.into()).await,
        };
        let namespace = found.map_err(|refused| match refused {
            Refusal::NamespaceNotFound(named) => {
                status::invalid_argument(format!("namespace {named} is not found"))
            }
            refused => refusal::of_change(refused),
        })?;
        let protected = host.settings.get(&limits::PROTECTED_NAMESPACES);
        if protected.iter().any(|name| name == namespace.name.as_str()) {
            return Err(status::failed_precondition(format!(
                "namespace {} is protected from deletion",
                namespace.name
            )));
        }
        let delay = match &self.namespace_delete_delay {
            Some(delay) if delay.seconds < 0 || delay.nanos < 0 => {
                return Err(status::invalid_argument("delay duration must be positive"));
            }
            Some(delay) => time::duration_from_proto(Some(delay)),
            None => host.settings.get(&limits::NAMESPACE_DELETE_DELAY),
        };
        // A deleted namespace has no standby to wait for, so a deposed cluster must fail before.
        host.manager
            .confirm(&namespace)
            .await
            .map_err(refusal::of_change)?;
        let deleted = host.manager.delete(&namespace.id, delay).await;
        let deleted = deleted.map_err(refusal::of_change)?;
        Ok(DeleteNamespaceResponse {
            deleted_namespace: deleted.name.to_string(),
        })
    }
}
