//! The signature of a callback token: an HMAC-SHA256 of the operation and its handler's namespace.
//!
//! An operation's request id starts with the id of a key. Only a cluster that has this key requires
//! a signature, so losing a key never blocks an operation. Release 0.2.0 drops the keys when it
//! rewrites a namespace. A forger cannot use this, because the request id selects the operation.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use bytes::Bytes;
use proto_messages::nexus::requires_signature;
use ring::hmac::{self, HMAC_SHA256, Key};
use serde_json::{Value as Json, json};
use tonic::Status;

use super::CallbackToken;

/// Binds a token to the handler that received it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    /// The name of the handler's namespace; empty for an endpoint with a URL.
    pub handler_namespace: String,
    key_id: String,
    tag: Vec<u8>,
}

impl Signature {
    /// The id of the key that it claims to be made with.
    pub fn key_id(&self) -> &str {
        &self.key_id
    }

    pub(super) fn to_json(&self) -> Json {
        json!([
            self.handler_namespace,
            self.key_id,
            BASE64.encode(&self.tag)
        ])
    }

    pub(super) fn from_json(json: &Json) -> Option<Self> {
        Some(Self {
            handler_namespace: json[0].as_str()?.to_owned(),
            key_id: json[1].as_str()?.to_owned(),
            tag: BASE64.decode(json[2].as_str()?).ok()?,
        })
    }
}

impl CallbackToken {
    /// Whether the operation was scheduled by a release that signs its tokens.
    pub fn requires_signature(&self) -> bool {
        requires_signature(&self.request_id)
    }

    /// Returns the key that the operation was scheduled with, if it is among `keys`.
    pub fn operation_key<'a>(&self, keys: &'a [Bytes]) -> Option<&'a Bytes> {
        let is_named = |key: &&Bytes| self.request_id.starts_with(&key_id(key));
        keys.iter()
            .find(is_named)
            .filter(|_| self.requires_signature())
    }

    /// Signs the token for a handler in this namespace, with a key of the caller's namespace.
    pub fn sign(&mut self, key: &[u8], handler_namespace: &str) {
        let text = self.signed_text(handler_namespace);
        let tag = hmac::sign(&Key::new(HMAC_SHA256, key), text.as_bytes());
        self.signature = Some(Signature {
            handler_namespace: handler_namespace.to_owned(),
            key_id: key_id(key),
            tag: tag.as_ref().to_vec(),
        });
    }

    /// Checks the signature against the keys of the caller's namespace, if they include the
    /// operation's key.
    ///
    /// # Errors
    ///
    /// Returns INVALID_ARGUMENT for a missing or wrong signature. Returns UNAVAILABLE for an unknown
    /// key, because a completion can overtake the replication of its key.
    pub fn verify(&self, keys: &[Bytes]) -> Result<(), Status> {
        if self.operation_key(keys).is_none() {
            return Ok(());
        }
        let invalid = || {
            Status::invalid_argument("invalid callback token: the signature is missing or wrong")
        };
        let signature = self.signature.as_ref().ok_or_else(invalid)?;
        let key = keys
            .iter()
            .find(|key| key_id(key) == signature.key_id)
            .ok_or_else(|| {
                Status::unavailable(
                    "the callback token's key has not been replicated to this cluster",
                )
            })?;
        let text = self.signed_text(&signature.handler_namespace);
        hmac::verify(&Key::new(HMAC_SHA256, key), text.as_bytes(), &signature.tag)
            .map_err(|_| invalid())
    }

    /// A JSON array, so that the boundaries between the values are signed too.
    fn signed_text(&self, handler_namespace: &str) -> String {
        let run = &self.run;
        let (namespace, workflow) = (run.namespace_id.as_str(), run.workflow_id.as_str());
        json!([
            namespace,
            workflow,
            run.run_id.as_str(),
            self.request_id,
            handler_namespace
        ])
        .to_string()
    }
}

/// Returns the public id of a key: eight hex digits, like the first group of a UUID.
pub fn key_id(key: &[u8]) -> String {
    let tag = hmac::sign(&Key::new(HMAC_SHA256, key), b"key id");
    let tag = tag.as_ref();
    format!(
        "{:08x}",
        u32::from_be_bytes([tag[0], tag[1], tag[2], tag[3]])
    )
}

#[cfg(test)]
mod tests {
    use proto_ids::{EventId, FailoverVersion, RunKey};
    use proto_messages::nexus::require_signature;
    use tonic::Code;

    use super::*;

    const UUID: &str = "0b1c2d3e-4f50-4a6b-8c7d-9e0f1a2b3c4d";

    static KEYS: [Bytes; 2] = [Bytes::from_static(&[1; 32]), Bytes::from_static(&[2; 32])];

    fn scheduled_with(key: &[u8]) -> CallbackToken {
        token(key_id(key) + &require_signature(UUID)[8..])
    }

    fn token(request_id: String) -> CallbackToken {
        CallbackToken {
            run: RunKey::new("payroll", "pay", "run"),
            request_id,
            scheduled_event_id: EventId::new(5),
            version: FailoverVersion::new(1),
            signature: None,
        }
    }

    fn verified(token: &CallbackToken, keys: &[Bytes]) -> Result<(), Code> {
        let read = CallbackToken::read(&token.write()).unwrap();
        read.verify(keys).map_err(|status| status.code())
    }

    #[test]
    fn only_operations_of_earlier_releases_accept_unsigned_tokens() {
        assert_eq!(verified(&token(UUID.into()), &KEYS), Ok(()));
        let unsigned = scheduled_with(&KEYS[1]);
        assert_eq!(verified(&unsigned, &KEYS), Err(Code::InvalidArgument));
    }

    #[test]
    fn an_operation_completes_after_its_key_was_lost() {
        let mut signed = scheduled_with(&KEYS[0]);
        signed.sign(&KEYS[0], "bank");
        assert_eq!(verified(&signed, &[]), Ok(()));
        assert_eq!(verified(&signed, &KEYS[1..]), Ok(()));
    }

    #[test]
    fn a_signature_covers_the_operation_and_the_handler() {
        let keys = KEYS.clone();
        let mut signed = scheduled_with(&keys[0]);
        signed.sign(&keys[1], "bank");
        assert_eq!(verified(&signed, &keys), Ok(()));
        assert_eq!(verified(&signed, &keys[..1]), Err(Code::Unavailable));
        let edits: [fn(&mut CallbackToken); 5] = [
            |token| token.run.namespace_id = "orders".into(),
            |token| token.run.workflow_id = "other".into(),
            |token| token.run.run_id = "other".into(),
            |token| token.request_id.push('0'),
            |token| token.signature.as_mut().unwrap().handler_namespace = "orders".into(),
        ];
        for edit in edits {
            let mut edited = signed.clone();
            edit(&mut edited);
            assert_eq!(
                verified(&edited, &keys),
                Err(Code::InvalidArgument),
                "{edited:?}"
            );
        }
    }
}
