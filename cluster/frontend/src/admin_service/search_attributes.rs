//! Search attributes by way of the admin service, as older command lines manage them.

use proto_messages::temporal::api::operatorservice::v1 as operator;
use proto_replication::temporal::server::api::adminservice::v1::{
    AddSearchAttributesRequest, AddSearchAttributesResponse, GetSearchAttributesRequest,
    GetSearchAttributesResponse, RemoveSearchAttributesRequest, RemoveSearchAttributesResponse,
};
use tonic::Status;

use crate::{
    attributes, edge::ServeHere, frontend::Host, operator_service::search_attributes::stored,
};

impl ServeHere for GetSearchAttributesRequest {
    async fn serve(self, host: &Host) -> Result<GetSearchAttributesResponse, Status> {
        let custom_attributes = match self.namespace.is_empty() {
            true => Default::default(),
            false => {
                let namespace = stored(host, &self.namespace).await?;
                attributes::custom(&namespace.custom_search_attribute_aliases)
            }
        };
        Ok(GetSearchAttributesResponse {
            custom_attributes,
            system_attributes: attributes::system(),
            ..Default::default()
        })
    }
}

impl ServeHere for AddSearchAttributesRequest {
    async fn serve(self, host: &Host) -> Result<AddSearchAttributesResponse, Status> {
        let request = operator::AddSearchAttributesRequest {
            namespace: self.namespace,
            search_attributes: self.search_attributes,
        };
        request.serve(host).await?;
        Ok(AddSearchAttributesResponse {})
    }
}

impl ServeHere for RemoveSearchAttributesRequest {
    async fn serve(self, host: &Host) -> Result<RemoveSearchAttributesResponse, Status> {
        let request = operator::RemoveSearchAttributesRequest {
            namespace: self.namespace,
            search_attributes: self.search_attributes,
        };
        request.serve(host).await?;
        Ok(RemoveSearchAttributesResponse {})
    }
}
