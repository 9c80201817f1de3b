//! HTTP routes, the served RPCs, and Meridian's own gRPC services with their messages.

use prost::Message;
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FileDescriptorSet, field_descriptor_proto::Label,
};

use crate::{pair::Observed, snapshot::Surface};

const NEXUS_PATHS: [&str; 4] = [
    "/namespaces/{namespace}/task-queues/{queue}/nexus-services/{service}/{operation}",
    "/nexus/endpoints/{endpoint}/services/{service}/{operation}",
    "/namespaces/{namespace}/nexus/callback",
    "/nexus/callback",
];

pub fn add_routes(seen: &Observed, surface: &mut Surface) {
    for route in proto_rpcs::http::ROUTES {
        let method = format!("{:?}", route.method).to_uppercase();
        let versioned = format!("/api/v1{}", route.below_v1.unwrap_or(route.path));
        for path in [route.path, &versioned] {
            surface.set(&format!("http {method} {path}"), "rpc", route.rpc);
        }
    }
    for path in NEXUS_PATHS {
        if cluster_nexus::route::Route::of(&path.replace(['{', '}'], "")).is_some() {
            surface.entry(format!("http POST {path}"));
        }
    }
    for path in &seen.paths {
        surface.entry(format!("http GET {path}"));
    }
}

pub fn add_served_rpcs(surface: &mut Surface) {
    for service in proto_rpcs::SERVICES {
        let served = service.rpcs.iter();
        for rpc in served.filter(|rpc| rpc.is_served && !rpc.is_refusing) {
            surface.entry(format!("rpc {}/{}", service.name, rpc.name));
        }
    }
}

/// Adds the packages `meridian.*`, except for the stored records, which are not an API.
pub fn add_own_services(descriptors: &[u8], surface: &mut Surface) {
    for file in FileDescriptorSet::decode(descriptors)
        .expect("descriptors")
        .file
    {
        let package = file.package();
        if !package.starts_with("meridian.") || package.starts_with("meridian.record.") {
            continue;
        }
        for service in &file.service {
            for method in &service.method {
                let key = format!("rpc {package}.{}/{}", service.name(), method.name());
                for (side, is_stream, message) in [
                    ("request", method.client_streaming(), method.input_type()),
                    ("response", method.server_streaming(), method.output_type()),
                ] {
                    let stream = if is_stream { "stream " } else { "" };
                    surface.set(&key, side, format!("{stream}{}", &message[1..]));
                }
            }
        }
        add_types(package, &file.message_type, &file.enum_type, surface);
    }
}

fn add_types(
    scope: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
    surface: &mut Surface,
) {
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        for field in &message.field {
            let key = format!("proto {name} {}", field.number());
            let kind = match field.type_name().strip_prefix('.') {
                Some(named) => named.to_owned(),
                None => format!("{:?}", field.r#type()).to_lowercase(),
            };
            let is_repeated = field.label() == Label::Repeated;
            let repeated = if is_repeated { "repeated " } else { "" };
            surface.set(&key, "name", field.name());
            surface.set(&key, "type", format!("{repeated}{kind}"));
        }
        add_types(&name, &message.nested_type, &message.enum_type, surface);
    }
    for definition in enums {
        for value in &definition.value {
            let key = format!("proto {scope}.{} {}", definition.name(), value.number());
            surface.set(&key, "name", value.name());
        }
    }
}
