//! Who makes a call, from where, and why, as the audit log tells it.

use std::sync::Arc;

use cluster_audit::{Actor, IDENTITY_HEADER, Proof, REASON_HEADER};
use prost::Message;
use proto_messages::temporal::api::common::v1::Principal;
use tonic::{
    Extensions,
    metadata::{AsciiMetadataValue, BinaryMetadataValue, MetadataMap},
};

use crate::{guard::AuthenticatedPeer, serve::Connection};

/// Marks the `UpdateNamespace` call that ends a switchover, and holds the new failover version.
pub const ANNOUNCED_VERSION_HEADER: &str = "meridian-announced-version";

/// Only a frontend sets it, on the requests that it builds for the history service.
const PRINCIPAL_HEADER: &str = "meridian-principal-bin";

/// The name that a token has proved. Among the extensions of a request that an authorization let in.
#[derive(Clone, Debug)]
pub struct ProvenName(pub Arc<str>);

/// The caller. A name that it only says stands behind the one that it has proved: a cluster may call for an operator.
pub fn actor(headers: &MetadataMap, extensions: &Extensions) -> Actor {
    let said = |name| {
        let value = headers.get(name).map(AsciiMetadataValue::as_encoded_bytes);
        String::from_utf8_lossy(value.unwrap_or_default()).into_owned()
    };
    let stated = said(IDENTITY_HEADER);
    let by_token = extensions.get::<ProvenName>().map(|name| &*name.0);
    let peer = extensions.get::<AuthenticatedPeer>();
    let (proven, proof) = match (by_token, peer) {
        (Some(name), _) => (name, Proof::Token),
        (None, Some(peer)) => (peer.subject.as_str(), Proof::Certificate),
        (None, None) => ("", Proof::None),
    };
    let who = match (proven, stated.as_str()) {
        ("", _) => stated,
        (_, "") => proven.to_owned(),
        (proven, stated) => format!("{proven} ({stated})"),
    };
    let connection = extensions.get::<Arc<Connection>>();
    Actor {
        who,
        proof,
        from: connection.map_or_else(String::new, |c| c.peer().to_string()),
        why: said(REASON_HEADER),
    }
}

/// The headers of a call that is passed on: the caller's own, without those that belong to the connection it came by.
pub fn onward(from: &MetadataMap) -> MetadataMap {
    let mut headers = from.clone().into_headers();
    let of_the_hop = |name: &str| {
        name.starts_with("grpc-")
            || matches!(
                name,
                "te" | "content-type" | "user-agent" | "host" | "content-length"
            )
    };
    let names = headers.keys().filter(|name| of_the_hop(name.as_str()));
    let names: Vec<_> = names.cloned().collect();
    for name in names {
        headers.remove(name);
    }
    MetadataMap::from_headers(headers)
}

/// Says in a call to another cluster for whom it is made, and why.
pub fn tell(actor: &Actor, headers: &mut MetadataMap) {
    for (name, text) in [(IDENTITY_HEADER, &actor.who), (REASON_HEADER, &actor.why)] {
        // What is no header value is left out: the other cluster knows at least which cluster calls.
        if !text.is_empty()
            && let Ok(value) = AsciiMetadataValue::try_from(text.as_bytes())
        {
            headers.insert(name, value);
        }
    }
}

/// Names the caller that the events of a request to the history service record.
pub fn set_principal(principal: &Principal, headers: &mut MetadataMap) {
    let value = BinaryMetadataValue::from_bytes(&principal.encode_to_vec());
    headers.insert_bin(PRINCIPAL_HEADER, value);
}

/// Reads what [`set_principal`] has written.
pub fn principal_in(headers: &MetadataMap) -> Option<Principal> {
    Principal::decode(headers.get_bin(PRINCIPAL_HEADER)?.to_bytes().ok()?).ok()
}

#[cfg(test)]
mod tests {
    use certs::Peer;

    use super::*;

    #[test]
    fn a_cluster_calls_for_an_operator() {
        let mut headers = MetadataMap::new();
        let mut extensions = Extensions::new();
        assert_eq!(actor(&headers, &extensions), Actor::default());
        let ann = Actor {
            who: "ann@desk".into(),
            why: "Düsseldorf brennt".into(),
            ..Default::default()
        };
        tell(&ann, &mut headers);
        assert_eq!(actor(&headers, &extensions), ann);
        extensions.insert(AuthenticatedPeer::from(Peer {
            subject: "CN=west".into(),
            ..Default::default()
        }));
        let told = actor(&headers, &extensions);
        assert_eq!(told.who, "CN=west (ann@desk)");
        assert_eq!((told.proof, told.why), (Proof::Certificate, ann.why));
        extensions.insert(ProvenName("ann".into()));
        headers.remove(IDENTITY_HEADER);
        let told = actor(&headers, &extensions);
        assert_eq!((told.who.as_str(), told.proof), ("ann", Proof::Token));
    }
}
