//! Calls any RPC of the public API by name, with messages in their JSON form.

use std::{sync::LazyLock, time::Duration};

use prost_reflect::{
    DescriptorPool, DynamicMessage, MessageDescriptor, SerializeOptions, prost::Message,
};
use scenarios_load::connect::timed;
use serde_json::Value;
use tonic::{
    Status,
    client::Grpc,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    transport::Channel,
};

const SERVICES: [&str; 2] = [
    "temporal.api.workflowservice.v1.WorkflowService",
    "temporal.api.operatorservice.v1.OperatorService",
];

static DESCRIPTORS: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(proto_failover::DESCRIPTORS).expect("descriptors"));

/// Encodes any request and decodes responses of one type.
#[derive(Clone)]
struct DynamicCodec(MessageDescriptor);

/// Returns the response with all its fields, including those that have their default value.
pub(super) async fn call(
    channel: Channel,
    method: &str,
    request: &Value,
    timeout: Duration,
) -> Result<Value, Status> {
    let services = SERVICES.map(|name| DESCRIPTORS.get_service_by_name(name).expect("a service"));
    let mut methods = services.iter().flat_map(|service| service.methods());
    let found = methods.find(|known| known.name() == method);
    let method = found.unwrap_or_else(|| panic!("the API has no method {method}"));
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let message = DynamicMessage::deserialize(method.input(), request);
    let message = message.unwrap_or_else(|error| panic!("{path}: {error} in {request}"));

    let mut grpc = Grpc::new(channel);
    let ready = grpc.ready().await;
    ready.map_err(|error| Status::unavailable(error.to_string()))?;
    let (path, codec) = (path.parse().expect("a path"), DynamicCodec(method.output()));
    let response = grpc.unary(timed(message, timeout), path, codec).await?;
    let options = SerializeOptions::new().skip_default_fields(false);
    let json = (response.get_ref()).serialize_with_options(serde_json::value::Serializer, &options);
    Ok(json.expect("convert the response to JSON"))
}

impl Codec for DynamicCodec {
    type Encode = DynamicMessage;
    type Decode = DynamicMessage;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        self.clone()
    }

    fn decoder(&mut self) -> Self {
        self.clone()
    }
}

impl Encoder for DynamicCodec {
    type Item = DynamicMessage;
    type Error = Status;

    fn encode(&mut self, message: DynamicMessage, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        let encoded = message.encode(to);
        encoded.map_err(|error| Status::internal(error.to_string()))
    }
}

impl Decoder for DynamicCodec {
    type Item = DynamicMessage;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<DynamicMessage>, Status> {
        let decoded = DynamicMessage::decode(self.0.clone(), from).map(Some);
        decoded.map_err(|error| Status::internal(error.to_string()))
    }
}
