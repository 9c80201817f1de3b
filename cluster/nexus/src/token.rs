//! Callback tokens: what a handler shows with the completion of an operation, so that it finds its workflow. The form is Temporal
//! Server's, since a namespace may move to one, or come from one, while an operation runs.
//!
//! The signature is in an additional JSON field, which Temporal and earlier releases ignore.

mod signature;

use base64::{Engine, engine::general_purpose::URL_SAFE};
use prost::Message;
use proto_ids::{EventId, FailoverVersion, RunKey};
use proto_messages::temporal::server::api::{
    persistence::v1::{StateMachineRef, VersionedTransition, state_machine_path::Key},
    token::v1::NexusOperationCompletion,
};
use serde_json::{Value as Json, json};

pub use signature::{Signature, key_id};

/// The header that has it.
pub const HEADER: &str = "temporal-callback-token";

/// Bytes of an id in a token, whatever the limits of requests are.
const ID_MAX: usize = 4_096;

/// The operation that a token names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallbackToken {
    /// The run that has scheduled it. A reset may have put another in its place.
    pub run: RunKey,
    /// The request id of its start, which is in the run's history.
    pub request_id: String,
    /// Its scheduled event, by which a Temporal Server finds it; zero when the token does not say.
    pub scheduled_event_id: EventId,
    /// The version of that event.
    pub version: FailoverVersion,
    /// Proves that a server issued the token.
    pub signature: Option<Signature>,
}

impl CallbackToken {
    /// Its text.
    pub fn write(&self) -> String {
        // Without the number of a transition, which is another one in each cluster that derives the run from its events.
        let at = Some(VersionedTransition {
            namespace_failover_version: self.version.get(),
            transition_count: 0,
        });
        let key = Key {
            r#type: "nexusoperations.Operation".to_owned(),
            id: self.scheduled_event_id.to_string(),
        };
        let completion = NexusOperationCompletion {
            namespace_id: self.run.namespace_id.to_string(),
            workflow_id: self.run.workflow_id.to_string(),
            run_id: self.run.run_id.to_string(),
            r#ref: Some(StateMachineRef {
                path: vec![key],
                machine_initial_versioned_transition: at,
                machine_last_update_versioned_transition: at,
            }),
            request_id: self.request_id.clone(),
            component_ref: None,
        };
        let mut json = json!({ "v": 1, "d": URL_SAFE.encode(completion.encode_to_vec()) });
        if let Some(signature) = &self.signature {
            json["s"] = signature.to_json();
        }
        json.to_string()
    }

    /// `None` for a malformed token. [`Self::verify`] checks the signature.
    pub fn read(text: &str) -> Option<Self> {
        let json = serde_json::from_str(text)
            .ok()
            .filter(|json: &Json| json["v"] == 1)?;
        let told =
            NexusOperationCompletion::decode(&URL_SAFE.decode(json["d"].as_str()?).ok()?[..])
                .ok()?;
        let (namespace_id, workflow_id, run_id) = match told.component_ref {
            Some(of) => (of.namespace_id, of.business_id, of.run_id),
            None => (told.namespace_id, told.workflow_id, told.run_id),
        };
        let is_id = |id: &String| (1..=ID_MAX).contains(&id.len()) && !id.contains('\0');
        let is_sound = [&namespace_id, &workflow_id, &run_id, &told.request_id]
            .into_iter()
            .all(is_id);
        let machine = told.r#ref.unwrap_or_default();
        let id = machine.path.first().and_then(|key| key.id.parse().ok());
        let at = machine
            .machine_initial_versioned_transition
            .unwrap_or_default();
        is_sound.then(|| Self {
            run: RunKey::new(namespace_id, workflow_id, run_id),
            request_id: told.request_id,
            scheduled_event_id: EventId::new(id.unwrap_or_default()),
            version: FailoverVersion::new(at.namespace_failover_version),
            signature: Signature::from_json(&json["s"]),
        })
    }
}
