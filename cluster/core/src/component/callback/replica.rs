//! Callbacks as a Temporal Server keeps them: nodes of its CHASM tree, or, before 1.32, state machines.

use std::collections::HashMap;

use prost::Message;
use proto_ids::Timestamp;
use proto_messages::{
    temporal::{
        api::{common::v1::callback::Variant, enums::v1::CallbackState},
        server::api::persistence::v1::{
            self as wire, ChasmComponentAttributes, ChasmNode, VersionedTransition,
            chasm_node_metadata::Attributes,
        },
    },
    time,
};

use super::{CallbackInfo, SettledCallback, describe};
use crate::{
    MutableState,
    chasm::{blob, node},
    view::WORKFLOW_ARCHETYPE,
};

/// FarmHash's Fingerprint32 of `callback.callback` and `callback.invoke`.
const CALLBACK: u32 = 4_052_090_371;
const INVOKE: u32 = 1_478_948_562;

/// The path of their collection.
const CALLBACKS: &str = "Callbacks";

impl MutableState {
    /// The tree with the run's callbacks, as of a transition; empty when there are none.
    pub(crate) fn callback_nodes(&self, at: VersionedTransition) -> HashMap<String, ChasmNode> {
        if self.callbacks.is_empty() {
            return HashMap::default();
        }
        let root = ChasmComponentAttributes {
            type_id: WORKFLOW_ARCHETYPE,
            ..Default::default()
        };
        let root = node(at, at, Attributes::ComponentAttributes(root), None);
        let collection = node(
            at,
            at,
            Attributes::CollectionAttributes(Default::default()),
            None,
        );
        let callbacks = self.callbacks.values().zip(1..);
        let callbacks = callbacks
            .map(|(callback, nth)| (path(callback), self.callback_node(callback, at, nth)));
        callbacks
            .chain([(String::new(), root), (CALLBACKS.to_owned(), collection)])
            .collect()
    }

    fn callback_node(
        &self,
        callback: &CallbackInfo,
        at: VersionedTransition,
        nth: i64,
    ) -> ChasmNode {
        // As it is when its back-off is over: the next cluster begins with an attempt.
        let told = describe::told(self, callback, callback.next_attempt);
        let attempt = callback.attempt;
        let invocation = self.calls_back(callback).then(|| wire::ChasmTask {
            type_id: INVOKE,
            destination: destination(callback),
            scheduled_time: None,
            data: Some(blob(&wire::CallbackInvocation { attempt })),
            versioned_transition: Some(at),
            versioned_transition_offset: nth,
        });
        let info = wire::CallbackInfo {
            callback: told.callback,
            registration_time: told.registration_time,
            state: told.state,
            attempt,
            last_attempt_complete_time: told.last_attempt_complete_time,
            last_attempt_failure: told.last_attempt_failure,
            next_attempt_schedule_time: None,
            request_id: callback.request_id.clone(),
        };
        let component = ChasmComponentAttributes {
            type_id: CALLBACK,
            side_effect_tasks: invocation.into_iter().collect(),
            detached: true,
            ..Default::default()
        };
        node(
            at,
            at,
            Attributes::ComponentAttributes(component),
            Some(blob(&info)),
        )
    }
}

impl SettledCallback {
    /// What a node tells, if it is a callback of the run that needs no more attempts.
    pub fn of_node(path: &str, node: &ChasmNode) -> Option<Self> {
        let id = path.strip_prefix(CALLBACKS)?.strip_prefix('#')?;
        Self::of_data(id, &node.data.as_ref()?.data)
    }

    /// The same of a state machine of some type.
    pub fn of_state_machine(kind: &str, id: &str, data: &[u8]) -> Option<Self> {
        (kind == "callbacks.Callback").then(|| Self::of_data(id, data))?
    }

    /// Ids end in the callback's place within its request.
    fn of_data(id: &str, data: &[u8]) -> Option<Self> {
        let (_, n) = id.rsplit_once('-')?;
        let info = wire::CallbackInfo::decode(data).ok()?;
        let failure = info
            .last_attempt_failure
            .as_ref()
            .map(|failure| failure.message.as_str());
        let last_failure = match info.state() {
            CallbackState::Succeeded => "",
            CallbackState::Failed => failure.filter(|text| !text.is_empty()).unwrap_or("failed"),
            _ => return None,
        };
        Some(Self {
            id: format!("{}/{n}", info.request_id),
            attempt: info.attempt,
            last_attempt: info
                .last_attempt_complete_time
                .as_ref()
                .map_or(Timestamp::ZERO, time::from_proto),
            last_failure: last_failure.to_owned(),
        })
    }
}

fn path(callback: &CallbackInfo) -> String {
    let (request_id, n) = callback.id.rsplit_once('/').unwrap_or_default();
    // What separates the names of a path, and all that sorts before it, is escaped.
    let escape = |c: char| {
        (c <= '$' || c == '\\')
            .then_some('\\')
            .into_iter()
            .chain([c])
    };
    let name: String = request_id.chars().flat_map(escape).collect();
    format!("{CALLBACKS}#{name}-{n}")
}

/// Scheme and host.
fn destination(callback: &CallbackInfo) -> String {
    match &callback.callback.variant {
        Some(Variant::Nexus(nexus)) => nexus
            .url
            .split(['/', '?'])
            .take(3)
            .collect::<Vec<_>>()
            .join("/"),
        _ => String::new(),
    }
}
