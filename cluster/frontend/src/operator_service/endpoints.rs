//! The registry of Nexus endpoints. They are kept and replicated; no operation can be called through one.

use bytes::Bytes;
use cluster_rpc::status;
use namespaces::Manager;
use namespaces::rules::{Endpoint, EndpointChange, Endpoints};
use proto_ids::Timestamp;
use proto_messages::{
    temporal::api::{nexus::v1 as nexus, operatorservice::v1 as api},
    time,
};
use tonic::{Request, Status};

use crate::{
    edge::{ChangeHere, ServeHere},
    frontend::Host,
    limits::{self, Limits},
    refusal, validate,
};

impl ServeHere for api::CreateNexusEndpointRequest {
    async fn serve_for(self, host: &Host, caller: Request<()>) -> Result<Self::Answer, Status> {
        let wanted = EndpointChange::Create(checked(host, self.spec)?);
        let (manager, id) = (
            host.manager_for(caller.metadata()),
            host.ids.for_call(caller.metadata()),
        );
        let endpoint = change(&manager, &id, wanted).await?;
        Ok(api::CreateNexusEndpointResponse { endpoint })
    }

    async fn serve(self, host: &Host) -> Result<Self::Answer, Status> {
        self.serve_for(host, Request::new(())).await
    }
}

impl ChangeHere for api::UpdateNexusEndpointRequest {
    async fn change(
        self,
        host: &Host,
        manager: &Manager,
    ) -> Result<api::UpdateNexusEndpointResponse, Status> {
        let wanted = EndpointChange::Update(self.version, checked(host, self.spec)?);
        let endpoint = change(manager, &self.id, wanted).await?;
        Ok(api::UpdateNexusEndpointResponse { endpoint })
    }
}

impl ChangeHere for api::DeleteNexusEndpointRequest {
    async fn change(
        self,
        _: &Host,
        manager: &Manager,
    ) -> Result<api::DeleteNexusEndpointResponse, Status> {
        validate::endpoint_id(&self.id, Some(self.version))?;
        change(manager, &self.id, EndpointChange::Delete(self.version)).await?;
        Ok(api::DeleteNexusEndpointResponse {})
    }
}

impl ServeHere for api::GetNexusEndpointRequest {
    async fn serve(self, host: &Host) -> Result<api::GetNexusEndpointResponse, Status> {
        validate::endpoint_id(&self.id, None)?;
        let Some(found) = stored(host).await?.all().get(self.id.as_str()).map(public) else {
            let text = format!("Nexus endpoint with ID `{}` not found", self.id);
            return Err(status::not_found(text));
        };
        Ok(api::GetNexusEndpointResponse {
            endpoint: Some(found),
        })
    }
}

/// By id, after the one that the token names. A name is looked up without pages.
impl ServeHere for api::ListNexusEndpointsRequest {
    async fn serve(self, host: &Host) -> Result<api::ListNexusEndpointsResponse, Status> {
        let (size, after) = match self.name.is_empty() {
            true => (page_size(host, self.page_size)?, &self.next_page_token[..]),
            false => (usize::MAX, &[][..]),
        };
        let stored = stored(host).await?;
        let all = stored.all().into_values();
        let named = all.filter(|e| self.name.is_empty() || e.spec.name == self.name);
        let mut rest = named.filter(|e| after < e.id.as_bytes());
        let mut endpoints: Vec<_> = rest.by_ref().take(size).map(|e| public(&e)).collect();
        // Clients take the first result for a name, which must be the endpoint that gets the calls.
        if let Some((id, _)) = stored.find("", &self.name) {
            endpoints.sort_by_key(|endpoint| endpoint.id != id);
        }
        let next_page_token = match (rest.next(), endpoints.last()) {
            (Some(_), Some(last)) => Bytes::from(last.id.clone()),
            _ => Bytes::new(),
        };
        Ok(api::ListNexusEndpointsResponse {
            next_page_token,
            endpoints,
        })
    }
}

fn checked(host: &Host, spec: Option<nexus::EndpointSpec>) -> Result<nexus::EndpointSpec, Status> {
    let spec = spec.unwrap_or_default();
    validate::endpoint(&spec, Limits::new(&host.settings, ""))?;
    Ok(spec)
}

fn page_size(host: &Host, wanted: i32) -> Result<usize, Status> {
    let most = host.settings.get(&limits::ENDPOINT_PAGE_MAX);
    match usize::try_from(wanted) {
        Err(_) => Err(status::invalid_argument("page_size is negative")),
        Ok(0) => Ok(host.settings.get(&limits::ENDPOINT_PAGE).max(1)),
        Ok(size) if size <= most => Ok(size),
        Ok(_) => Err(status::invalid_argument(format!(
            "page_size exceeds limit of {most}"
        ))),
    }
}

async fn stored(host: &Host) -> Result<Endpoints, Status> {
    host.manager.endpoints().await.map_err(refusal::of_change)
}

/// The endpoint as this change has left it.
async fn change(
    manager: &Manager,
    id: &str,
    wanted: EndpointChange,
) -> Result<Option<nexus::Endpoint>, Status> {
    let written = manager.change_endpoint(id, &wanted).await;
    let written = written.map_err(refusal::of_change)?;
    Ok(written.all().get(id).map(public))
}

fn public(endpoint: &Endpoint<'_>) -> nexus::Endpoint {
    let (kept, at) = (endpoint.kept, |n| time::to_proto(Timestamp::from_nanos(n)));
    nexus::Endpoint {
        version: kept.version,
        id: endpoint.id.to_owned(),
        spec: Some(endpoint.spec.clone()),
        created_time: Some(at(kept.created)),
        last_modified_time: (1 < kept.version).then(|| at(kept.changed)),
        url_prefix: format!("/nexus/endpoints/{}/services", endpoint.id),
    }
}
