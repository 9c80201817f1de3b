//! Generates the clients and servers of this crate.

use proto_codegen::Layer;

fn main() -> proto_codegen::Result {
    proto_codegen::generate_services(Layer::Failover..=Layer::Failover)
}
