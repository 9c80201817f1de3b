//! A namespace's settings as a map from keys to canonical bytes, and back.
//!
//! The keys are stored and replicated. The encoding decides between changes with equal stamps, so
//! all clusters must use the same one.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use prost::Message;
use proto_messages::{
    temporal::api::{rules::v1::WorkflowRule, taskqueue::v1::TaskQueueConfig},
    time,
};

use crate::namespace::{Archival, Namespace};

pub(super) type Values = BTreeMap<String, Bytes>;

/// The keys of settings. Those that end with a slash are prefixes.
pub(super) mod key {
    pub const STATE: &str = "state";
    pub const DESCRIPTION: &str = "description";
    pub const OWNER_EMAIL: &str = "owner-email";
    pub const RETENTION: &str = "retention";
    pub const HISTORY_ARCHIVAL: &str = "history-archival";
    pub const VISIBILITY_ARCHIVAL: &str = "visibility-archival";
    pub const CLUSTER_ORDER: &str = "cluster-order";
    pub const CLUSTER: &str = "cluster/";
    pub const DATA: &str = "data/";
    pub const BAD_BINARY: &str = "bad-binary/";
    /// By name; the value is the field.
    pub const ATTRIBUTE: &str = "attribute/";
    pub const TASK_QUEUE: &str = "task-queue/";
    pub const WORKFLOW_RULE: &str = "workflow-rule/";
}

/// Returns the namespace's settings.
pub(super) fn of(namespace: &Namespace) -> Values {
    let mut values = Values::new();
    let mut put = |prefix: &str, name: &str, value: &[u8]| {
        values.insert(format!("{prefix}{name}"), Bytes::copy_from_slice(value));
    };
    put(key::STATE, "", &namespace.state.to_be_bytes());
    put(key::DESCRIPTION, "", namespace.description.as_bytes());
    put(key::OWNER_EMAIL, "", namespace.owner_email.as_bytes());
    put(
        key::RETENTION,
        "",
        &namespace.retention.as_nanos().to_be_bytes(),
    );
    let archival = |state: i32, uri: &str| [&state.to_be_bytes(), uri.as_bytes()].concat();
    let all = &namespace.archival;
    put(
        key::HISTORY_ARCHIVAL,
        "",
        &archival(all.history_state, &all.history_uri),
    );
    put(
        key::VISIBILITY_ARCHIVAL,
        "",
        &archival(all.visibility_state, &all.visibility_uri),
    );
    let clusters: Vec<_> = namespace.clusters.iter().map(|c| c.as_str()).collect();
    put(key::CLUSTER_ORDER, "", clusters.join("\0").as_bytes());
    for cluster in clusters {
        put(key::CLUSTER, cluster, &[]);
    }
    for (name, value) in &namespace.data {
        put(key::DATA, name, value.as_bytes());
    }
    for (checksum, info) in &namespace.bad_binaries {
        put(key::BAD_BINARY, checksum, &info.encode_to_vec());
    }
    for (field, name) in namespace.custom_search_attribute_aliases.iter() {
        put(key::ATTRIBUTE, name, field.as_bytes());
    }
    for ((name, kind), config) in &namespace.task_queues {
        put(
            key::TASK_QUEUE,
            &format!("{kind}/{name}"),
            &encode_queue(config),
        );
    }
    for rule in &namespace.workflow_rules {
        put(key::WORKFLOW_RULE, rule_id(rule), &rule.encode_to_vec());
    }
    values
}

/// Replaces the namespace's settings, except for its search attributes.
pub(super) fn apply(values: &Values, namespace: &mut Namespace) {
    let get = |key: &str| values.get(key).map_or(&[][..], |value| &value[..]);
    if let Ok(state) = get(key::STATE).try_into() {
        namespace.state = i32::from_be_bytes(state);
    }
    namespace.description = text(get(key::DESCRIPTION));
    namespace.owner_email = text(get(key::OWNER_EMAIL));
    if let Ok(nanos) = get(key::RETENTION).try_into().map(u128::from_be_bytes) {
        let seconds = u64::try_from(nanos / 1_000_000_000).unwrap_or(u64::MAX);
        namespace.retention = Duration::new(seconds, (nanos % 1_000_000_000) as u32);
    }
    let archival = |key| match get(key).split_first_chunk() {
        Some((state, uri)) => (i32::from_be_bytes(*state), text(uri)),
        None => Default::default(),
    };
    let (history_state, history_uri) = archival(key::HISTORY_ARCHIVAL);
    let (visibility_state, visibility_uri) = archival(key::VISIBILITY_ARCHIVAL);
    namespace.archival = Archival {
        history_state,
        history_uri,
        visibility_state,
        visibility_uri,
    };

    let order = text(get(key::CLUSTER_ORDER));
    let mut clusters: Vec<_> = under(values, key::CLUSTER).map(|(name, _)| name).collect();
    clusters.sort_by_key(|name| {
        order
            .split('\0')
            .position(|c| c == *name)
            .unwrap_or(usize::MAX)
    });
    namespace.clusters = clusters.into_iter().map(Into::into).collect();

    namespace.data = under(values, key::DATA)
        .map(|(name, value)| (name.to_owned(), text(value)))
        .collect();
    namespace.bad_binaries = under(values, key::BAD_BINARY)
        .filter_map(|(checksum, info)| Some((checksum.to_owned(), Message::decode(info).ok()?)))
        .collect();
    namespace.task_queues = under(values, key::TASK_QUEUE)
        .filter_map(|(queue, config)| {
            let (kind, name) = queue.split_once('/')?;
            Some((
                (name.to_owned(), kind.parse().ok()?),
                Message::decode(config).ok()?,
            ))
        })
        .collect();
    namespace.workflow_rules = under(values, key::WORKFLOW_RULE)
        .filter_map(|(_, rule)| WorkflowRule::decode(rule).ok())
        .collect();
    let rules = &mut namespace.workflow_rules;
    rules.sort_by_key(|rule| rule.create_time.as_ref().map(time::from_proto));
}

/// Returns the keys whose values differ, or that only one of the maps has.
pub(super) fn differing(a: &Values, b: &Values) -> Vec<String> {
    let keys = a.keys().chain(b.keys().filter(|key| !a.contains_key(*key)));
    keys.filter(|key| a.get(*key) != b.get(*key))
        .cloned()
        .collect()
}

pub(super) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns the settings with this prefix, by the rest of their key.
fn under<'a>(values: &'a Values, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a [u8])> {
    let all = values.iter();
    all.filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, &value[..])))
}

fn rule_id(rule: &WorkflowRule) -> &str {
    rule.spec.as_ref().map_or("", |spec| &spec.id)
}

/// Encodes the weights in the order of their keys. Concatenated messages decode as one.
fn encode_queue(config: &TaskQueueConfig) -> Vec<u8> {
    let mut limits = config.clone();
    let weights = std::mem::take(&mut limits.fairness_weight_overrides);
    let mut encoded = limits.encode_to_vec();
    for weight in BTreeMap::from_iter(weights) {
        let part = TaskQueueConfig {
            fairness_weight_overrides: [weight].into(),
            ..Default::default()
        };
        encoded.extend(part.encode_to_vec());
    }
    encoded
}
