//! What the descriptors tell of the API, read by the first call: most servers are never asked by HTTP.

use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, MessageDescriptor, MethodDescriptor};
use proto_rpcs::{
    OPERATOR_SERVICE, WORKFLOW_SERVICE,
    http::{FAILOVER_SERVICE, ROUTES},
};

use crate::route::Table;

/// Descriptors and routes.
pub(crate) struct Api {
    pool: DescriptorPool,
    rpcs: Vec<MethodDescriptor>,
    pub(crate) routes: Table<MethodDescriptor>,
}

static API: LazyLock<Api> = LazyLock::new(|| {
    // The build has read them before.
    let pool = DescriptorPool::decode(proto_failover::DESCRIPTORS).unwrap_or_default();
    let services = [
        WORKFLOW_SERVICE.name,
        OPERATOR_SERVICE.name,
        FAILOVER_SERVICE,
    ];
    let services = services.map(|service| pool.get_service_by_name(service));
    let methods = services.iter().flatten().flat_map(|s| s.methods());
    let mut api = Api {
        rpcs: methods.collect(),
        pool,
        routes: Table::default(),
    };
    for route in ROUTES {
        if let Some(method) = api.rpc(route.rpc).cloned() {
            api.routes.add(route, method);
        }
    }
    api
});

impl Api {
    /// The API of this build.
    pub(crate) fn get() -> &'static Self {
        &API
    }

    /// An RPC by its name.
    pub(crate) fn rpc(&self, name: &str) -> Option<&MethodDescriptor> {
        self.rpcs.iter().find(|rpc| rpc.name() == name)
    }

    /// A message type by its full name.
    pub(crate) fn message(&self, name: &str) -> Option<MessageDescriptor> {
        self.pool.get_message_by_name(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_leads_to_an_rpc_and_names_fields_of_its_request() {
        let api = Api::get();
        assert_eq!(api.routes.len(), 2 * ROUTES.len());
        for route in ROUTES {
            let (method, _) = api
                .routes
                .find(route.method, &route.path.replace(['{', '}'], ""))
                .expect(route.path);
            let input = method.input();
            for name in route.path.split(['{', '}']).skip(1).step_by(2) {
                let mut message = Some(input.clone());
                for part in name.split('.') {
                    let field = message.and_then(|m| m.get_field_by_name(part)).expect(name);
                    message = field.kind().as_message().cloned();
                }
            }
        }
    }
}
