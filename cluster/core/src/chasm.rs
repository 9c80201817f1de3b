//! Nodes of the CHASM tree, in which a Temporal Server keeps callbacks and standalone activities.

use prost::Message;
use proto_messages::temporal::{
    api::{common::v1::DataBlob, enums::v1::EncodingType},
    server::api::persistence::v1::{
        ChasmNode, ChasmNodeMetadata, VersionedTransition, chasm_node_metadata::Attributes,
    },
};

/// A node that was made in the transition `since` and changed last in `at`.
pub(crate) fn node(
    since: VersionedTransition,
    at: VersionedTransition,
    attributes: Attributes,
    data: Option<DataBlob>,
) -> ChasmNode {
    let metadata = ChasmNodeMetadata {
        initial_versioned_transition: Some(since),
        last_update_versioned_transition: Some(at),
        attributes: Some(attributes),
    };
    ChasmNode {
        metadata: Some(metadata),
        data,
    }
}

/// A message as the data of a node or a task.
pub(crate) fn blob(message: &impl Message) -> DataBlob {
    DataBlob {
        encoding_type: EncodingType::Proto3.into(),
        data: message.encode_to_vec().into(),
    }
}
