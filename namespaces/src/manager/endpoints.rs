//! Reads and changes Nexus endpoints. A decision looks at all namespaces; it holds since a write of any of them moves the
//! counter that its own write compares.

use super::{Changed, Manager, Request, Write};
use crate::{
    error::Refusal,
    rules::{EndpointChange, Endpoints, Stamp},
};

impl Manager {
    /// The endpoints as stored now.
    pub async fn endpoints(&self) -> Result<Endpoints, Refusal> {
        self.0.registry.catch_up().await?;
        let here = self.0.clusters.current_name();
        Ok(Endpoints::of(self.0.registry.all(), &here))
    }

    /// Changes an endpoint, and returns those of the namespace that was written. Its spec has been validated.
    pub async fn change_endpoint(
        &self,
        id: &str,
        wanted: &EndpointChange,
    ) -> Result<Endpoints, Refusal> {
        // What an earlier change left behind would be the endpoint again once this one has deleted it.
        self.settle_endpoints().await?;
        let written = self.write(&Request::Endpoint(id, wanted)).await?;
        if let Err(error) = self.settle_endpoints().await {
            tracing::warn!(%error, endpoint = id,
                "cannot remove a moved Nexus endpoint from its previous namespace; the worker service will retry");
        }
        let (written, here) = (
            written.namespace(&id.into())?,
            self.0.clusters.current_name(),
        );
        Ok(Endpoints::of(vec![written], &here))
    }

    /// Takes endpoints out of the namespaces that they have left.
    pub async fn settle_endpoints(&self) -> Result<(), Refusal> {
        let acting = self.acting("SettleNexusEndpoint", "it has another target namespace");
        while acting.write(&Request::SettleEndpoint).await? != Changed::Ignored {}
        Ok(())
    }

    pub(super) async fn decide_settling(&self, stamp: Stamp) -> Result<Write, Refusal> {
        let change = self.endpoints().await?.settle(stamp);
        Ok(change.map_or(Write::Nothing(Changed::Ignored), Write::Update))
    }
}
