//! What a transaction gives the core for one decision.

use std::sync::Arc;

use cluster_core::{DecisionContext, IdSeed, Limits};
use proto_ids::{FailoverVersion, Timestamp};
use proto_messages::temporal::api::common::v1::Principal;

/// The context of one decision: its time, the namespace's failover version, limits, and a fresh seed.
#[derive(Clone, Debug)]
pub struct OwnedDecisionContext {
    pub(super) now: Timestamp,
    pub(super) version: FailoverVersion,
    pub(super) clock: i64,
    pub(super) limits: Arc<Limits>,
    pub(super) seed: IdSeed,
    pub(super) principal: Option<Arc<Principal>>,
}

impl OwnedDecisionContext {
    /// The context as the core takes it.
    pub fn borrowed(&self) -> DecisionContext<'_> {
        DecisionContext {
            now: self.now,
            version: self.version,
            clock: self.clock,
            limits: &self.limits,
            seed: self.seed,
            principal: self.principal.as_deref(),
        }
    }

    /// The time of the decision.
    pub fn now(&self) -> Timestamp {
        self.now
    }
}
