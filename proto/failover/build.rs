//! Generates the messages of this crate.

use proto_codegen::Layer;

fn main() -> proto_codegen::Result {
    proto_codegen::generate_messages(Layer::Failover)
}
