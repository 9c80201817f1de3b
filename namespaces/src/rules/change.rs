//! The result of a rule: the namespace as it is to be written, and whether other clusters are notified.

use std::time::Duration;

use proto_ids::Timestamp;
use proto_messages::temporal::server::api::enums::v1::NamespaceOperation;

use crate::namespace::Namespace;

/// The surroundings of one write.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stamp {
    /// The moment.
    pub now: Timestamp,
    /// The counter's value the write will get.
    pub notification_version: i64,
    /// What the settings allow a client to configure.
    pub bounds: Bounds,
}

/// Limits on a client's change of a namespace. A peer's change is not held to them.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The minimum retention of a local namespace.
    pub retention_min_local: Duration,
    /// The minimum retention of a global namespace.
    pub retention_min_global: Duration,
    /// The maximum number of bad binaries.
    pub bad_binaries: usize,
}

impl Bounds {
    /// Temporal's defaults.
    pub const DEFAULT: Self = Self {
        retention_min_local: Duration::from_secs(3_600),
        retention_min_global: Duration::from_secs(86_400),
        bad_binaries: 10,
    };
}

impl Default for Bounds {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// A write.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The namespace as it is to be written.
    pub namespace: Namespace,
    /// The message to other clusters; `None` when they are not concerned.
    pub publish: Option<NamespaceOperation>,
}

impl Change {
    /// A change of `before` (`None` for a new namespace) into `after`. Other clusters are notified of it when they
    /// have a copy, or just lost theirs.
    pub(crate) fn of(before: Option<&Namespace>, after: Namespace) -> Self {
        let operation = match before {
            None => NamespaceOperation::Create,
            Some(_) => NamespaceOperation::Update,
        };
        let list_changed = before.is_some_and(|b| b.clusters != after.clusters);
        let concerned =
            after.is_global && !after.is_deleted() && (after.clusters.len() > 1 || list_changed);
        Self {
            publish: concerned.then_some(operation),
            namespace: after,
        }
    }
}
